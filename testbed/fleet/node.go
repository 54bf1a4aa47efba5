package fleet

import (
	"cmp"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// Options configure one start of a node.
type Options struct {
	// Disk gives the node its data directory, including any files from an earlier start.
	Disk bool
	// Seeds are the node's gossip seeds. The default is all other nodes that the fleet has so far.
	Seeds []*Node
	// Flags and Env are added to those of the fleet, and override them.
	Flags, Env []string
	// Binary, if set, is run instead of the default subak binary.
	Binary string
	// Args, if set, are the entire command line, as for subak ratelimit or a program that embeds a node. The
	// fleet then writes no file and sends no readiness probes, so a [Load] treats the node as unready.
	Args []string
	// Host, if set, is the network namespace of the node. Its admin address must then be a socket.
	Host Host
}

// Node is one node of a fleet. Its addresses stay the same across restarts.
type Node struct {
	*rig.Node
	Gossip, Listener string

	fleet     *Fleet
	addresses map[string]string // of further listeners, by name
	binary    string            // used for the latest start
	ready     atomic.Bool       // result of the latest readiness probe
}

// Start starts the node and waits until its admin address responds.
func (n *Node) Start(o Options) *Node {
	n.fleet.t.Helper()
	return n.fleet.Start(o, n.Name)[0]
}

// Launch starts the node without waiting for it. Use it for a start that may fail.
func (n *Node) Launch(o Options) {
	f := n.fleet
	f.t.Helper()
	n.binary = cmp.Or(o.Binary, Binary())
	n.ready.Store(false)
	l := rig.Launch{Path: n.binary, Args: o.Args, Env: o.Env}
	if o.Host != nil {
		l.Start = o.Host.Start
	}
	if o.Args != nil {
		f.check(n.Node.Launch(l))
		return
	}
	n.Configure(f.Config)
	l.Args = []string{
		"run", "--config", f.common, "--config", n.File, "--node", n.Name,
		"--gossip-listen", n.Gossip, "--admin-listen", n.AdminAddress, "--gossip-seeds", n.seeds(o.Seeds),
	}
	if o.Disk {
		f.check(os.MkdirAll(n.DataDir, 0o700))
		l.Args = append(l.Args, "--cluster-data-dir", n.DataDir)
	} else {
		l.Args = append(l.Args, "--cluster-data-dir=")
	}
	l.Args = append(l.Args, o.Flags...)
	f.check(n.Node.Launch(l))
	go n.probe(n.Process())
}

func (n *Node) seeds(chosen []*Node) string {
	if chosen == nil {
		chosen = slices.DeleteFunc(n.fleet.Nodes(), func(other *Node) bool { return other == n })
	}
	var addresses []string
	for _, seed := range chosen {
		addresses = append(addresses, seed.Gossip)
	}
	return cmp.Or(strings.Join(addresses, ","), n.fleet.nowhere)
}

var namedListener = regexp.MustCompile(`\$LISTENER\(([\w-]+)\)`)

// Configure rewrites the node's configuration file.
func (n *Node) Configure(text string) {
	n.fleet.t.Helper()
	for _, found := range namedListener.FindAllStringSubmatch(text, -1) {
		text = strings.ReplaceAll(text, found[0], n.Address(found[1]))
	}
	n.fleet.check(n.Node.Configure(strings.ReplaceAll(text, "$LISTENER", n.Listener)))
}

// Reload rewrites the node's configuration file and sends SIGHUP. It does not wait for the reload.
func (n *Node) Reload(text string) {
	n.fleet.t.Helper()
	n.Configure(text)
	n.fleet.check(n.Process().Signal(syscall.SIGHUP))
}

// Address returns the node's address for a listener beside [Node.Listener]. The first call for a name allocates it.
func (n *Node) Address(name string) string {
	n.fleet.t.Helper()
	if n.addresses[name] == "" {
		n.addresses[name] = n.fleet.FreeAddress()
	}
	return n.addresses[name]
}

// probe polls the readiness of a process until it exits, as a load balancer does.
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

// Stop stops sending load to the node, sends it SIGTERM, and sends SIGKILL after grace. It returns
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

// Check sends one request to the node's listener, and returns the status code, or 0 if there is no
// response. The header may be nil.
func (n *Node) Check(header http.Header) int { return Get(web, "http://"+n.Listener+"/check", header) }

// Status returns the node's status. It fails the test if the node does not respond.
func (n *Node) Status() api.Status {
	n.fleet.t.Helper()
	s, err := n.Admin.Status(n.fleet.t.Context())
	n.fleet.check(err)
	return s
}

// Metric scrapes the node's metrics and sums the series that match selector; see [rig.Metrics.Sum].
func (n *Node) Metric(selector string) (sum float64, found bool) { return n.Metrics().Sum(selector) }

// Log returns all that the node has logged, over all its starts.
func (n *Node) Log() string {
	text, err := os.ReadFile(n.LogFile)
	n.fleet.check(err)
	return string(text)
}

// Run runs a subak command against the node, with the node's binary. It returns the combined stdout
// and stderr, and the exit code.
func (n *Node) Run(args ...string) (output string, code int) {
	cmd := exec.CommandContext(n.fleet.t.Context(), n.binary, args...)
	cmd.Env = append(rig.CleanEnv(), "SUBAK_ADMIN="+n.AdminAddress)
	out, _ := cmd.CombinedOutput() // the exit code reports any error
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
