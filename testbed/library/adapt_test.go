package library

import (
	"context"
	"strings"
	"testing"

	"github.com/subak-io/subak"
)

func TestAProgramConfiguresAdapt(t *testing.T) {
	open := func(adapt *subak.Adapt) (*subak.Node, error) {
		return subak.Open(t.Context(), subak.Config{
			Cluster: "one", Single: true, Gossip: subak.Gossip{Listen: "127.0.0.1:0"}, Nodes: []subak.Member{{Name: "a"}},
			Budgets: []subak.Budget{{Name: "fixed", Limit: "10/s"}, {Name: "adapts", Limit: "10/s", Adapt: adapt}},
		}, subak.Options{Node: "a"})
	}
	if _, err := open(&subak.Adapt{Min: "0%"}); err == nil || !strings.Contains(err.Error(), "adapt.min") {
		t.Errorf("a min of 0: %v", err)
	}
	node, err := open(&subak.Adapt{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	for name, want := range map[string]bool{"fixed": false, "adapts": true} {
		if class, err := node.Class(name, "default"); err != nil || class.Adapts() != want {
			t.Errorf("%s: want Adapts to be %v; %v", name, want, err)
		}
	}
}
