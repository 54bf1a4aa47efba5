package rig

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestACrashIsNamedAndKeptWithItsLog(t *testing.T) {
	t.Parallel()
	r := newClusterRig(t)
	c, err := NewCluster(r, testConfig(t, 3))
	must(t, err)
	up(t, c)
	must(t, c.Nodes[0].Process().Signal(syscall.SIGQUIT)) // a Go program exits on SIGQUIT with a dump of all stacks
	until(t, "a crash", func() bool { return c.Crashed() != nil })
	if text := c.Crashed().Error(); !strings.Contains(text, "node n0: exit status 2") || c.Nodes[0].Alive() {
		t.Errorf("crash: %s", text)
	}
	if err := c.AwaitReady(soon(t), nil, nil); err == nil || !strings.Contains(err.Error(), "node n0") {
		t.Errorf("it is waited for a node that is gone: %v", err)
	}
	dir := filepath.Join(t.TempDir(), "kept")
	must(t, r.Keep(dir))
	for name, want := range map[string]string{"n0.log": "goroutine ", "n0.yaml": "node: {name: n0}"} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s (%v) has no %q", name, err, want)
		}
	}
	must(t, c.Start(0)) // restart it, as an operator would after a crash
	must(t, c.AwaitReady(soon(t), nil, nil))
}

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
	c.Use(0, os.DevNull)
	if err := c.Start(0); err == nil {
		t.Error("the binary of a node cannot be changed")
	}
	c.Use(0, Subak())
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

func TestKeysAreThoseOfTheNextStart(t *testing.T) {
	t.Parallel()
	c := run(t, testConfig(t, 3))
	old, fresh := c.Keys()[0], NewKey()
	// Node 0 restarts with both keys. Node 1 then restarts and encrypts with the new key, which
	// only node 0 has.
	for i, keys := range [][]string{{old, fresh}, {fresh, old}} {
		c.SetKeys(keys)
		c.Stop(i)
		must(t, c.Start(i))
		must(t, c.AwaitReady(soon(t), nil, nil))
	}
	text, err := os.ReadFile(c.Nodes[1].File)
	if want := quoted([]string{fresh, old}); err != nil || !strings.Contains(string(text), "keys: ["+want+"]") {
		t.Errorf("no keys %s (%v) in:\n%s", want, err, text)
	}
}

func TestAwaitReadyTimesOutAndNamesTheMissingNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testConfig(t, 3))
	must(t, c.Start(0))
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	var said []string
	err := c.AwaitReady(ctx, nil, func(waiting []string) { said = waiting })
	if err == nil || !strings.Contains(err.Error(), "n1 (no response yet)") || len(said) != 2 {
		t.Errorf("waiting for %q: %v", said, err)
	}
}
