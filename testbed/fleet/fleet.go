// Package fleet runs real processes for tests. It has two ways to run subak:
//
// Its API may change at any time.
//
//   - A [Fleet] is a cluster on loopback. The test gives it a configuration, and the fleet chooses
//     addresses, keys and flags. The test starts and stops each [Node], queries its admin API, sends it
//     load, and measures the requests that it admits.
//   - A [Machine] is a directory, and perhaps a network namespace, in which the test does what an operator
//     does. It runs subak init, starts each [Daemon] with the printed command, and reads the output of
//     commands. Proxies and all other programs also run on a machine.
//
// The package wraps package rig and turns errors into test failures, so call it from the test's goroutine.
// Tests that each have their own fleet or machine can run in parallel.
package fleet

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// ListenerConfig configures the listener that [Node.Check] and [Fleet.Offer] send requests to, for
// a budget named origin. In a configuration, $LISTENER is replaced by the node's listener address, and
// $LISTENER(name) by [Node.Address].
const ListenerConfig = `
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, default: {budget: origin}}]
`

// Binary returns the executable under test: $SUBAK_BINARY, such as the last release, or else the one
// that [Main] built.
func Binary() string { return cmp.Or(os.Getenv("SUBAK_BINARY"), rig.Subak()) }

// Main is the TestMain of a package that uses fleets. It builds subak once, unless
// $SUBAK_BINARY names the binary to run. It then calls the functions of prepare, such as wan.Isolate.
func Main(m *testing.M, prepare ...func() error) {
	exit := os.Exit
	if os.Getenv("SUBAK_BINARY") == "" {
		exit = rig.BuildSubak()
	}
	for _, step := range prepare {
		if err := step(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			exit(1)
		}
	}
	exit(m.Run())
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
	check(t, err)
	t.Cleanup(func() { r.Close(0) })
	return r
}

// New returns a fleet without nodes. If the test fails, the tail of each node's log is printed.
func New(t testing.TB, config string) *Fleet {
	f := &Fleet{Config: config, Key: rig.NewKey(), Patience: time.Minute, t: t, rig: Rig(t)}
	f.common = f.File(fmt.Sprintf("cluster: {name: fleet}\ngossip: {profile: lan, keys: [%q]}\n", f.Key))
	f.nowhere = f.FreeAddress()
	t.Cleanup(func() {
		for _, n := range f.Nodes() {
			n.Kill()
			if t.Failed() && n.Process() != nil {
				t.Logf("the log of %s ends with:\n%s", n.Name, n.Process().Last(15))
			}
		}
	})
	return f
}

// NewCluster returns a fleet whose base file lists the named nodes, and has the product's default gossip
// profile. It starts none.
func NewCluster(t testing.TB, config string, names ...string) *Fleet {
	f := New(t, config)
	f.common = f.File(fmt.Sprintf("cluster: {name: fleet, single: %v}\ngossip: {keys: [%q]}\nnodes: [{name: %s}]\n",
		len(names) == 1, f.Key, strings.Join(names, "}, {name: ")))
	for _, name := range names {
		f.Node(name)
	}
	return f
}

// Names returns the names n0, n1 and so on.
func Names(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint("n", i))
	}
	return names
}

// Bootstrap starts all nodes for the first time, with their disks, and calls [Fleet.AwaitAgreement].
func (f *Fleet) Bootstrap() []*Node {
	f.t.Helper()
	for _, n := range f.Nodes() {
		n.Launch(Options{Disk: true, Flags: []string{"--bootstrap"}})
	}
	f.AwaitAgreement()
	return f.Nodes()
}

// Node returns the node with this name. For a new name, it allocates addresses but does not start
// the node.
func (f *Fleet) Node(name string) *Node {
	f.t.Helper()
	nodes := f.Nodes()
	if i := slices.IndexFunc(nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return nodes[i]
	}
	return f.Add(name, f.FreeAddress())
}

// Add adds a node with the given admin address, which is host:port, unix:/path, or empty for a new socket.
func (f *Fleet) Add(name, admin string) *Node {
	f.t.Helper()
	base, err := f.rig.Node(name, admin, web.Timeout)
	f.check(err)
	n := &Node{Node: base, Gossip: f.FreeAddress(), Listener: f.FreeAddress(), fleet: f, addresses: map[string]string{}}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes = append(f.nodes, n)
	return n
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
	return slices.DeleteFunc(f.Nodes(), func(n *Node) bool { return !n.Running() })
}

// Nodes returns all nodes, in the order in which they were first named.
func (f *Fleet) Nodes() []*Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.nodes)
}

// CheckNoCrash fails the test if a node has exited without being stopped or killed.
func (f *Fleet) CheckNoCrash() {
	f.t.Helper()
	for _, n := range f.Nodes() {
		f.check(n.Crashed())
	}
}

// File writes text to a new file and returns its path.
func (f *Fleet) File(text string) string {
	f.t.Helper()
	path := filepath.Join(f.t.TempDir(), "subak.yaml")
	f.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// FreeAddress calls the function [FreeAddress].
func (f *Fleet) FreeAddress() string {
	f.t.Helper()
	return FreeAddress(f.t)
}

// FreeAddress returns a loopback address that no other test is given.
func FreeAddress(t testing.TB) string {
	t.Helper()
	free, err := rig.FreePorts("127.0.0.1", 1)
	check(t, err)
	return free[0]
}

func (f *Fleet) check(err error) {
	f.t.Helper()
	check(f.t, err)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
