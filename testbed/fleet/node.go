package fleet

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/sim/child"
)

// Options say how a node starts. They hold for one start only.
type Options struct {
	// Disk gives the node its data directory, with whatever an earlier start left there.
	Disk bool
	// Seeds default to all other nodes that the fleet has named so far.
	Seeds []*Node
	// Flags and Env are added to those of the rig, and override them.
	Flags, Env []string
	// Binary replaces the fleet's.
	Binary string
}

// Node is a name with addresses and a directory, which all last over restarts.
type Node struct {
	Name                       string
	Gossip, AdminAddress, Door string
	// DataDir is used with [Options.Disk]. File is the configuration that the node reads.
	DataDir, File string
	Admin         *api.Client

	fleet   *Fleet
	logFile string
	life    atomic.Pointer[life]
}

// life is one run of a node.
type life struct {
	*child.Process
	binary string
	ready  atomic.Bool // as last probed
	gone   atomic.Bool // the test is stopping it, so it gets no more load
}

func newNode(f *Fleet, name string) *Node {
	dir := f.t.TempDir()
	n := &Node{
		Name: name, Gossip: f.FreeAddress(), AdminAddress: f.FreeAddress(), Door: f.FreeAddress(),
		DataDir: filepath.Join(dir, "data"), File: filepath.Join(dir, "subak.yaml"),
		fleet: f, logFile: filepath.Join(dir, "log"),
	}
	var err error
	n.Admin, err = api.NewClient(api.ClientConfig{Address: n.AdminAddress, Timeout: web.Timeout})
	f.check(err)
	f.t.Cleanup(func() {
		n.Admin.Close()
		if l := n.life.Load(); l != nil {
			l.Kill() // before its directory is removed
			if f.t.Failed() {
				f.t.Logf("the log of %s ends with:\n%s", name, l.Last(15))
			}
		}
	})
	return n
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
	if n.Running() {
		f.t.Fatalf("%s is already running", n.Name)
	}
	n.Configure(f.Config)
	args := []string{
		"run", "--config", f.common, "--config", n.File, "--node", n.Name,
		"--gossip-listen", n.Gossip, "--admin-listen", n.AdminAddress, "--gossip-seeds", n.seeds(o.Seeds),
	}
	if o.Disk {
		f.check(os.MkdirAll(n.DataDir, 0o700))
		args = append(args, "--cluster-data-dir", n.DataDir)
	}
	l := &life{binary: cmp.Or(o.Binary, defaultBinary())}
	var err error
	l.Process, err = f.processes.Start(child.Launch{
		Name: n.Name, Path: l.binary, Args: append(args, o.Flags...), Env: append(child.CleanEnv("SUBAK_"), o.Env...), LogFile: n.logFile,
	})
	f.check(err)
	n.life.Store(l)
	go n.probe(l)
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
	n.fleet.check(os.WriteFile(n.File, []byte(strings.ReplaceAll(text, "$DOOR", n.Door)), 0o600))
}

func (n *Node) awaitAnswer() {
	n.fleet.t.Helper()
	n.fleet.Await(n.Name+" answers", func() bool {
		if !n.Running() {
			n.fleet.t.Fatal(n.Process().Failure())
		}
		code, _ := n.Get("/readyz")
		return code != 0
	})
}

// probe follows the node's readiness, as a load balancer does.
func (n *Node) probe(l *life) {
	for {
		l.ready.Store(n.Ready())
		select {
		case <-l.Done():
			return
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// Process is the latest process, to pause, resume or signal it.
func (n *Node) Process() *child.Process { return n.life.Load().Process }

// Running reports whether the node has a process, paused or not.
func (n *Node) Running() bool {
	l := n.life.Load()
	return l != nil && l.EndedAt().IsZero()
}

// Stop takes the node out of the load, and sends SIGTERM and after grace SIGKILL. It returns
// the exit code, or -1 if the node was killed.
func (n *Node) Stop(grace time.Duration) int {
	l := n.life.Load()
	l.gone.Store(true)
	l.Stop(grace)
	return n.Wait()
}

// Kill sends SIGKILL and waits for the end.
func (n *Node) Kill() { n.Process().Kill() }

// Wait waits until the process ends, and returns its exit code, or -1 if it was killed.
func (n *Node) Wait() int {
	<-n.Process().Done()
	_, err := n.Process().Ended()
	return exitCode(err)
}

// LoseDisk deletes the data directory.
func (n *Node) LoseDisk() { n.fleet.check(os.RemoveAll(n.DataDir)) }

func exitCode(err error) int {
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return exit.ExitCode()
	} else if err != nil {
		return -1
	}
	return 0
}
