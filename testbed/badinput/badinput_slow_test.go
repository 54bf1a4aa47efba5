//go:build slow

package badinput

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

func TestBadInputIsRefusedCountedAndHarmless(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const malformed, panics = "budget_node_dropped_total", `budget_gossip_inbox_dropped_total{reason="panic"}`
	c := three(t, ctx)
	sent, err := Send(ctx, c, nil, []int{0, 1, 2}, 30, 7)
	must(t, err)
	if sent.Datagrams < 80 || sent.Streams < 80 || sent.Packets < 300 || sent.Corrupted < 20 || sent.Requests < 80 || sent.Accepted() != 0 {
		t.Errorf("sent %+v, %d requests accepted", sent, sent.Accepted())
	}
	must(t, c.AwaitReady(ctx, nil, nil)) // also shows that no node crashed
	for _, n := range c.Nodes {
		page := n.Metrics()
		dropped, _ := page.Sum(malformed)
		if panicked, _ := page.Sum(panics); dropped < 50 || panicked != 0 {
			t.Errorf("%s dropped %v packets and panicked at %v", n.Name, dropped, panicked)
		}
	}
	if _, err := Send(ctx, c, nil, nil, 1, 1); err == nil {
		t.Error("nobody was poisoned without an error")
	}
}

// three starts a cluster of three nodes and waits until it is ready.
func three(t *testing.T, ctx context.Context) *rig.Cluster {
	t.Helper()
	r, err := rig.New("sbk")
	must(t, err)
	t.Cleanup(func() { r.Close(0) })
	origin := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(origin.Close)
	cfg := rig.ClusterConfig{
		Binary: rig.Subak(), Origin: origin.Listener.Addr().String(), Limit: 1000,
		Classes: []rig.Class{{Name: "confirmed", Reserve: 600_000}, {Name: "uncleared", Reserve: 400_000}},
		Tick:    50 * time.Millisecond, Term: 400 * time.Millisecond, Profile: "local",
	}
	for i := range 3 {
		cfg.Nodes = append(cfg.Nodes, rig.ClusterNode{Name: fmt.Sprintf("n%d", i), Weight: 1})
	}
	c, err := rig.NewCluster(r, cfg)
	must(t, err)
	for i := range 3 {
		must(t, c.Start(i))
	}
	must(t, c.AwaitReady(ctx, nil, nil))
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
