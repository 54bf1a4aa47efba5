// Package fleet runs clusters of real subak processes on loopback for tests. A test starts and
// stops nodes, sends them load, and measures the requests that they admit.
//
// It wraps package rig and turns errors into test failures, so call it from the test's goroutine.
// Tests that each have their own fleet can run in parallel.
package fleet

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// ListenerConfig configures the listener that [Node.Check] and [Fleet.Offer] send requests to, for
// a budget named origin. In a configuration, $LISTENER is replaced by the node's listener address.
const ListenerConfig = `
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, default: {budget: origin}}]
`

// defaultBinary returns $SUBAK_BINARY, such as an earlier release, or else the binary that Main
// built.
func defaultBinary() string { return cmp.Or(os.Getenv("SUBAK_BINARY"), rig.Subak()) }

// Main is the TestMain of a package that uses fleets. It builds subak once, unless
// $SUBAK_BINARY names the binary to run.
func Main(m *testing.M) {
	if os.Getenv("SUBAK_BINARY") != "" {
		os.Exit(m.Run())
	}
	rig.BuildSubak()(m.Run())
}

// Fleet is one cluster. Its processes are killed when the test ends.
type Fleet struct {
	// Config is the configuration text for nodes that are started later. It overrides a base file
	// that sets the cluster's name, a gossip key and the lan profile.
	Config string
	// Key is the gossip key in the base configuration file.
	Key string
	// Patience is the timeout for each wait.
	Patience time.Duration

	t       testing.TB
	rig     *rig.Rig
	common  string // the path of the file that Config overrides
	nowhere string // an address on which nothing listens

	mu    sync.Mutex // guards nodes, which load goroutines read
	nodes []*Node
}

// Rig returns a rig whose processes are killed when the test ends.
func Rig(t testing.TB) *rig.Rig {
	r, err := rig.New("sbk")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(0) })
	return r
}

// New returns a fleet without nodes. If the test fails, the tail of each node's log is printed.
func New(t testing.TB, config string) *Fleet {
	f := &Fleet{Config: config, Key: rig.NewKey(), Patience: time.Minute, t: t, rig: Rig(t)}
	f.common = f.File(fmt.Sprintf("cluster: {name: fleet}\ngossip: {profile: lan, keys: [%q]}\n", f.Key))
	f.nowhere = f.FreeAddress()
	t.Cleanup(func() {
		for _, n := range f.all() {
			n.Kill()
			if t.Failed() && n.Process() != nil {
				t.Logf("the log of %s ends with:\n%s", n.Name, n.Process().Last(15))
			}
		}
	})
	return f
}

// Node returns the node with this name. For a new name, it allocates addresses but does not start
// the node.
func (f *Fleet) Node(name string) *Node {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return f.nodes[i]
	}
	n, err := f.rig.Node(name, f.FreeAddress(), web.Timeout)
	f.check(err)
	f.nodes = append(f.nodes, &Node{Node: n, Gossip: f.FreeAddress(), Listener: f.FreeAddress(), fleet: f})
	return f.nodes[len(f.nodes)-1]
}

// Start starts or restarts the named nodes, and waits until each responds on its admin address.
func (f *Fleet) Start(o Options, names ...string) []*Node {
	f.t.Helper()
	var nodes []*Node
	for _, name := range names {
		nodes = append(nodes, f.Node(name))
	}
	for _, n := range nodes {
		n.Launch(o)
	}
	for _, n := range nodes {
		f.check(n.Process().Await(f.t.Context(), "an answer", func() bool {
			code, _ := n.Get("/readyz")
			return code != 0
		}))
	}
	return nodes
}

// Stop sends SIGTERM to the nodes, all at once, and SIGKILL after grace. It returns their
// exit codes, with -1 for a node that was killed.
func (f *Fleet) Stop(grace time.Duration, nodes ...*Node) []int {
	codes := make([]int, len(nodes))
	var stopping sync.WaitGroup
	for i, n := range nodes {
		stopping.Go(func() { codes[i] = n.Stop(grace) })
	}
	stopping.Wait()
	return codes
}

// Running returns the nodes that have a process, in the order in which they were first named.
func (f *Fleet) Running() []*Node {
	return slices.DeleteFunc(f.all(), func(n *Node) bool { return !n.Running() })
}

func (f *Fleet) all() []*Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.nodes)
}

// Await waits until ok holds, and returns how long that took.
func (f *Fleet) Await(what string, ok func() bool) time.Duration {
	f.t.Helper()
	start := time.Now()
	for ; !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > f.Patience {
			for _, n := range f.Running() {
				_, why := n.Readyz()
				f.t.Logf("%s says: %s", n.Name, why)
			}
			f.t.Fatalf("waited %v in vain until %s", f.Patience, what)
		}
	}
	return time.Since(start)
}

// AwaitReady waits until each of the nodes is ready.
func (f *Fleet) AwaitReady(nodes ...*Node) {
	f.t.Helper()
	for _, n := range nodes {
		f.Await(n.Name+" is ready", n.Ready)
	}
}

// AwaitShared waits until the nodes are ready, and their ceilings (the capacity that each may use
// without borrowing) add up to the limit of the first budget. With nodes: auto, they must also be
// the entire membership roster.
func (f *Fleet) AwaitShared(nodes ...*Node) time.Duration {
	f.t.Helper()
	return f.Await(fmt.Sprintf("%d nodes share the whole limit", len(nodes)), func() bool {
		var sum, limit float64
		for _, n := range nodes {
			s, err := n.Admin.Status(f.t.Context())
			if err != nil || !s.Ready || !s.Epoch.Active || s.Membership != nil && s.Membership.Nodes != len(nodes) {
				return false
			}
			sum, limit = sum+s.Budgets[0].Ceiling, s.Budgets[0].Limit
		}
		return sum > 0.99*limit
	})
}

// File writes text to a new file and returns its path.
func (f *Fleet) File(text string) string {
	f.t.Helper()
	path := filepath.Join(f.t.TempDir(), "subak.yaml")
	f.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// FreeAddress returns a loopback address that no other test is given.
func (f *Fleet) FreeAddress() string {
	f.t.Helper()
	free, err := rig.FreePorts("127.0.0.1", 1)
	f.check(err)
	return free[0]
}

func (f *Fleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}
