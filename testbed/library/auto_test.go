package library

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/limit"
)

func TestReplicasJoinAndLeaveWithoutAList(t *testing.T) {
	t.Parallel()
	replica := func(seed string, weight int64) subak.Config {
		c := trio(seed)
		c.Nodes, c.Bootstrap = nil, false
		c.Auto = &subak.Auto{Weight: weight, RemoveAfter: 2 * time.Minute} // so that a stalled test machine does not count as a crash
		c.Budgets = []subak.Budget{{Name: "origin", Limit: "3000/s", Takeover: "50%"}}
		return c
	}
	stranger := httptest.NewServer(nil)
	defer stranger.Close()
	file := filepath.Join(t.TempDir(), "bootstrap")
	a, err := subak.Open(t.Context(), replica(stranger.Listener.Addr().String(), 0), subak.Options{Node: "a", BootstrapFile: file})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = a.Close(context.Background()) }()
	// A program may get its handles before the node has joined its cluster.
	first, second := classOf(t, a, "default"), classOf(t, open(t, replica(a.GossipAddr(), 2), "b"), "default")
	if err := os.WriteFile(file, []byte("a"), 0o600); err != nil {
		t.Fatal(err)
	}
	has := func(c *limit.Class, units allocator.Rate) bool { return c.Quota().Rate == units*allocator.Unit }
	eventually(t, "both have their parts", func() bool { return has(first, 1000) && has(second, 2000) })
	if err := a.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the other has the whole budget", func() bool { return has(second, 3000) && second.Allow() })
}

func TestAReplicaThatRegroupsNeedsNoFounder(t *testing.T) {
	t.Parallel()
	stranger := httptest.NewServer(nil)
	defer stranger.Close()
	c := trio(stranger.Listener.Addr().String())
	c.Nodes = nil
	c.Bootstrap = false
	c.WithoutMajority = "regroup"
	c.Gossip.Term, c.Auto = time.Second, &subak.Auto{RemoveAfter: 3 * time.Second}
	c.Budgets = []subak.Budget{{Name: "origin", Limit: "3000/s"}}
	eventually(t, "it admits a request", classOf(t, open(t, c, "a"), "default").Allow)
}
