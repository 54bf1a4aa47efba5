//go:build recovery

package recovery

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/testbed/fleet"
)

// The survivor runs in the test's process, with the configuration that the guide gives to replicas.
func TestAGoServiceServesNewUsersWhileItRegroupsWithoutItsPeer(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+regroup+originOf(10)+"\nkey_limits: [{name: user, limit: 100/min, per: {header: X-User}}]")
	peer, service := f.Node("a"), f.Node("b")
	peer.Start(fleet.Options{})
	node, err := subak.Open(t.Context(), subak.Config{
		Cluster: "fleet", Auto: &subak.Auto{}, WithoutMajority: "regroup",
		Gossip:    subak.Gossip{Listen: service.Gossip, Seeds: []string{peer.Gossip}, Keys: []string{f.Key}, Profile: "lan"},
		KeyLimits: []subak.KeyLimit{{Name: "user", Limit: "100/min", Per: []string{"header:X-User"}}},
		Budgets:   []subak.Budget{{Name: "origin", Limit: "10/s"}},
	}, subak.Options{Node: service.Name})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Close(context.Background()) }()
	wrap, err := httplimit.New(httplimit.Config{Keys: node.Keys()})
	if err != nil {
		t.Fatal(err)
	}
	handler := wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	f.Await("both replicas are ready in one cluster", func() bool {
		ready, reason := node.Ready()
		return ready && reason == "in the cluster, configuration in force" && peer.Ready() && peer.Status().Membership.Nodes == 2
	})

	peer.Kill()
	users := 0
	f.Await("the survivor has the whole budget", func() bool {
		users++
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("X-User", fmt.Sprint("user", users))
		handler.ServeHTTP(w, r)
		ready, reason := node.Ready()
		if !ready || w.Code != http.StatusOK {
			t.Fatalf("the survivor says %q, and a new user gets %d %s", reason, w.Code, w.Body)
		}
		return reason == "single node: serving on the whole budget"
	})
}
