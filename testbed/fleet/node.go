package fleet

import (
	"cmp"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// Options say how a node starts. They hold for one start only.
type Options struct {
	// Disk gives the node its data directory, with whatever an earlier start left there.
	Disk bool
	// Seeds default to all other nodes that the fleet has named so far.
	Seeds []*Node
	// Flags and Env are added to those of the fleet, and override them.
	Flags, Env []string
	// Binary replaces the fleet's.
	Binary string
}

// Node is a node of the rig with addresses, which last over restarts.
type Node struct {
	*rig.Node
	Gossip, Listener string

	fleet  *Fleet
	binary string      // of the latest start
	ready  atomic.Bool // as last probed
}

// Start starts the node and waits until its admin address answers.
func (n *Node) Start(o Options) *Node {
	n.fleet.t.Helper()
	return n.fleet.Start(o, n.Name)[0]
}

// Launch starts the node and does not wait, for a start that may fail.
func (n *Node) Launch(o Options) {
	f := n.fleet
	f.t.Helper()
	n.Configure(f.Config)
	args := []string{
		"run", "--config", f.common, "--config", n.File, "--node", n.Name,
		"--gossip-listen", n.Gossip, "--admin-listen", n.AdminAddress, "--gossip-seeds", n.seeds(o.Seeds),
	}
	if o.Disk {
		f.check(os.MkdirAll(n.DataDir, 0o700))
		args = append(args, "--cluster-data-dir", n.DataDir)
	}
	n.binary = cmp.Or(o.Binary, defaultBinary())
	n.ready.Store(false)
	f.check(n.Node.Launch(rig.Launch{Path: n.binary, Args: append(args, o.Flags...), Env: o.Env}))
	go n.probe(n.Process())
}

func (n *Node) seeds(chosen []*Node) string {
	if chosen == nil {
		chosen = slices.DeleteFunc(n.fleet.all(), func(other *Node) bool { return other == n })
	}
	var addresses []string
	for _, seed := range chosen {
		addresses = append(addresses, seed.Gossip)
	}
	return cmp.Or(strings.Join(addresses, ","), n.fleet.nowhere)
}

// Configure rewrites the node's file. A running node reads it at SIGHUP.
func (n *Node) Configure(text string) {
	n.fleet.t.Helper()
	n.fleet.check(n.Node.Configure(strings.ReplaceAll(text, "$DOOR", n.Listener)))
}

// probe follows the readiness of a process, as a load balancer does.
func (n *Node) probe(p *rig.Process) {
	for {
		n.ready.Store(n.Ready())
		select {
		case <-p.Done():
			return
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// Stop takes the node out of the load, and sends SIGTERM and after grace SIGKILL. It returns
// the exit code, or -1 if the node was killed.
func (n *Node) Stop(grace time.Duration) int {
	p := n.Process()
	p.Stop(grace)
	return p.Wait()
}

// Wait waits until the process ends, and returns its exit code, or -1 if it was killed.
func (n *Node) Wait() int { return n.Process().Wait() }

// LoseDisk deletes the data directory.
func (n *Node) LoseDisk() { n.fleet.check(os.RemoveAll(n.DataDir)) }

// Check sends one request to the [Listener], and returns the status code, or 0 without an answer.
// The header may be nil.
func (n *Node) Check(header http.Header) int { return Get(web, "http://"+n.Listener+"/check", header) }

// Status returns the node's status. The node must answer.
func (n *Node) Status() api.Status {
	n.fleet.t.Helper()
	s, err := n.Admin.Status(n.fleet.t.Context())
	n.fleet.check(err)
	return s
}

// Metric is [rig.Metrics.Sum] of the node's metrics now.
func (n *Node) Metric(selector string) (sum float64, found bool) { return n.Metrics().Sum(selector) }

// Log returns all that the node has logged, over all its starts.
func (n *Node) Log() string {
	text, err := os.ReadFile(n.LogFile)
	n.fleet.check(err)
	return string(text)
}

// Run runs a subak command against the node, with the node's binary. It returns both outputs
// and the exit code.
func (n *Node) Run(args ...string) (output string, code int) {
	cmd := exec.CommandContext(n.fleet.t.Context(), n.binary, args...)
	cmd.Env = append(rig.CleanEnv(), "SUBAK_ADMIN="+n.AdminAddress)
	out, _ := cmd.CombinedOutput() // the code tells of an error
	return string(out), cmd.ProcessState.ExitCode()
}

// MustRun is [Node.Run] for a command that must succeed.
func (n *Node) MustRun(args ...string) string {
	n.fleet.t.Helper()
	out, code := n.Run(args...)
	if code != 0 {
		n.fleet.t.Fatalf("subak %s at %s exits with %d:\n%s", strings.Join(args, " "), n.Name, code, out)
	}
	return out
}
