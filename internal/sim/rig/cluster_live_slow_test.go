//go:build slow

package rig

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"testing"
)

func TestRestartsOfAllKindsComeBackAsOneCluster(t *testing.T) {
	t.Parallel()
	c := run(t, testConfig(t, 3))
	if err := c.Start(0); err == nil {
		t.Error("a node was started twice")
	}
	c.Kill(0)
	c.Kill(1)
	must(t, errors.Join(c.Start(0), c.Start(1)))
	until(t, "an answer", func() bool { code, _ := c.Nodes[0].Get("/readyz"); return code != 0 })
	if killed := c.Stop(0); killed || c.Nodes[0].Alive() {
		t.Errorf("stop: killed %v, alive %v", killed, c.Nodes[0].Alive())
	}
	must(t, os.RemoveAll(c.Nodes[0].DataDir))
	must(t, c.Start(0))
	must(t, c.AwaitReady(soon(t), nil, nil))
}

func TestNodesJoinChangeAndLeave(t *testing.T) {
	t.Parallel()
	c := run(t, testConfig(t, 4))
	ctx := soon(t)
	inForce := func(node int, epoch string, err error) {
		t.Helper()
		must(t, err)
		_, err = c.AwaitChange(ctx, node, epoch)
		must(t, err)
	}
	must(t, c.Start(3))
	must(t, c.AwaitSeenAlive(ctx, 3, 1))
	joined, err := c.Apply(ctx, 1, Edit{Roster: append(c.Roster(), 3)})
	inForce(1, joined.Epoch, err)
	must(t, c.AwaitReady(ctx, nil, nil))
	cut, err := c.Apply(ctx, 0, Edit{Limit: 500})
	inForce(0, cut.Epoch, err)
	until(t, "the cut seen at the node that joined", func() bool { return limitAt(t, c, 3) == 500 })
	c.current = c.current.edited(Edit{Limit: 800, Reserve: []int64{500_000, 500_000}})
	for i, n := range c.Nodes {
		must(t, n.Configure(c.File(i, "existing")))
	}
	for _, n := range c.Nodes {
		must(t, n.Process().Signal(syscall.SIGHUP))
	}
	until(t, "the reloaded limit in force everywhere", func() bool { return limitAt(t, c, 0) == 800 && limitAt(t, c, 3) == 800 })
	must(t, c.AwaitReady(ctx, nil, nil))
	removed, err := c.Apply(ctx, 2, Edit{Roster: []int{1, 2, 3}})
	inForce(2, removed.Epoch, err)
	c.Stop(0)
	c.Kill(1)
	forgotten, err := c.Apply(ctx, 3, Edit{Forget: []int{1}}) // refused at first, while node 1 is still considered alive
	inForce(3, forgotten.Epoch, err)
	if got := c.Roster(); !slices.Equal(got, []int{2, 3}) || c.Nodes[0].Alive() || c.Nodes[1].Alive() {
		t.Errorf("roster %v, want 2 and 3 alone", got)
	}
	must(t, c.AwaitReady(ctx, nil, nil))
	if _, err := c.Apply(ctx, 2, Edit{Reserve: []int64{1, 1}}); err == nil {
		t.Error("a split that does not add up was accepted")
	}
}

func limitAt(t *testing.T, c *Cluster, i int) float64 {
	t.Helper()
	s, err := c.Client(i).Status(soon(t))
	must(t, err)
	return s.Budgets[0].Limit
}
