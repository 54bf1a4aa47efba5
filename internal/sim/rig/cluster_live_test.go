package rig

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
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
	ctx, cancel := context.WithCancelCause(soon(t))
	defer cancel(nil)
	var said []string
	// On a busy machine, a real deadline could pass before the first report.
	err := c.AwaitReady(ctx, nil, func(waiting []string) {
		said = waiting
		cancel(context.DeadlineExceeded)
	})
	if err == nil || !strings.Contains(err.Error(), "n1 (no response yet)") || len(said) != 2 {
		t.Errorf("waiting for %q: %v", said, err)
	}
}
