// Package subak embeds a Subak node in a Go program.
//
// A node shares budgets (rate limits) with its peers by gossip. It decides a request under a budget
// from memory, without a network call or a lock. Only a call that may block, such as Wait, waits for
// tokens from peers. A key limit differs: one node counts each key, so a decision can take a round
// trip to that node. The program requests admission through a handle for each class:
//
//	node, err := subak.Open(ctx, subak.File("subak.yaml"), subak.Options{Node: "ams", Log: slog.Default()})
//	...
//	defer node.Close(ctx)
//	class, err := node.Class("origin", "confirmed")
//	...
//	if !class.Allow() { ... }
//
// A handle ([limit.Class]) has Allow, Wait, Reserve and For (one tenant). Package
// [github.com/subak-io/subak/enforce/limit/httplimit] wraps it as net/http middleware, and
// [github.com/subak-io/subak/enforce/limit/grpclimit] as gRPC interceptors. Both also take
// [Node.Keys], for limits such as 100 a minute for every API key. Unit tests use [OpenForTest].
//
// # Stability
//
// The Go API is this package, enforce/limit and its three subpackages, with the types that they expose. All other
// packages of the module may change at any time.
//
// # Changes
//
// A budget, class or key limit that a new version of the program adds works from the first replica that has it.
// Changes and removals apply once all replicas of the program have the same limits, also in a rollback. A restart
// with unchanged limits changes nothing. Several programs can share a cluster: each changes only its own limits, and
// limits with the same name are shared.
//
// The node is a full member of its cluster, like one that runs the binary, so "subak apply" on any
// node can change its budgets and membership. Handles follow such changes and keep their tokens. If
// a class is removed, its handle refuses everything and Err returns the reason.
//
// # Starting and stopping
//
// [Open] returns when the node listens. The node is ready about one [Gossip].Term later (3 s by
// default). Until then Allow returns false and Wait blocks. [Node.Close] leaves the cluster; after
// that every handle refuses, and another process may take the node's name. If a program exits
// without Close, peers regain the capacity that they lent to it after one term.
//
// # Binary size
//
// This package links the entire node, including gossip, gRPC, Prometheus and the dashboard. That
// adds tens of megabytes. Code that is only passed handles can import enforce, enforce/limit and
// httplimit, which need only the standard library. docs/reference/library.md#binary-size has the
// measured sizes.
//
// Everything is safe for concurrent use.
package subak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	"github.com/subak-io/subak/internal/base/buildinfo"
	"github.com/subak-io/subak/internal/base/logqueue"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

// Options are the settings that are not part of the configuration.
type Options struct {
	// Node is this node's name. It overrides node.name, so all nodes can share one file.
	Node string
	// Program identifies the program whose limits these are. All of its replicas and releases need the same name,
	// and other programs in the cluster another. "" means the import path of the main package or, for a program that
	// was built from a list of files (go build main.go), the name of its executable. So set it if several services have
	// the same path or name, or before that changes.
	Program string
	// Log receives the node's log; nil discards it. Its handler is called from one goroutine behind a queue, so
	// it cannot block the node. Lines are dropped and counted while 4,096 are waiting, and Close waits up to a
	// second for the rest.
	Log *slog.Logger
	// Drain bounds how long Close waits for requests at the node's own listeners.
	// 0 means node.drain of the configuration.
	Drain time.Duration
	// Version is shown in the status and in the metric budget_node_info. "" means Subak's own
	// version, which budget_build_info always reports.
	Version string
	// BootstrapFile is the path of a file that bootstraps a new cluster after its nodes have
	// started, as --bootstrap-file does. With automatic membership, write the name of the founding
	// node to the file. If the configuration lists the nodes, write "true".
	BootstrapFile string
}

// Node is a running node.
type Node struct {
	node    *node.Node
	keys    *keylimit.Limits
	stop    context.CancelFunc
	done    chan struct{} // closed when everything has stopped
	err     error         // set before done is closed
	reload  chan os.Signal
	forTest bool
}

// Open starts a node and returns when it listens. An invalid configuration gives one error
// that lists every problem by field. ctx covers only the start: the node runs until Close.
func Open(ctx context.Context, src Source, o Options) (*Node, error) {
	load := func() (*config.Config, error) {
		cfg, err := src.load()
		if err == nil {
			err = cfg.CheckPorts(os.Environ())
		}
		if err != nil {
			return nil, fmt.Errorf("subak: %w", err)
		}
		return cfg, identify(cfg, o.Node)
	}
	cfg, err := load()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	opts := node.Options{
		Log: o.Log, Version: o.Version, DrainMax: o.Drain, NoAdmin: !src.admin(), Load: load, BootstrapFile: o.BootstrapFile, Program: o.Program,
	}
	if file, ok := src.(File); ok {
		opts.Files = []string{string(file)}
	}
	return start(ctx, cfg, opts)
}

// start runs a node, and returns when it listens.
func start(ctx context.Context, cfg *config.Config, opts node.Options) (*Node, error) {
	runCtx, leave := context.WithCancel(context.WithoutCancel(ctx))
	n := &Node{stop: leave, done: make(chan struct{}), reload: make(chan os.Signal, 1)}
	up := make(chan *node.Node, 1)
	opts.Program = cmp.Or(opts.Program, buildinfo.Program())
	opts.Version = cmp.Or(opts.Version, buildinfo.Read().Version)
	opts.Reload = n.reload
	opts.Started = func(inner *node.Node) { up <- inner }
	lines := logqueue.New(opts.Log.Handler())
	opts.Log = lines.Logger()
	for _, w := range cfg.Warnings() {
		opts.Log.Warn(w)
	}
	go func() {
		defer close(n.done)
		defer lines.Close()
		n.err = node.Run(runCtx, cfg, opts)
	}()
	select {
	case n.node = <-up:
		n.node.Keys().WithoutBudgets = len(cfg.Budgets) == 0
		n.keys = keylimit.New(n.node.Keys(), n.done)
		return n, nil
	case <-n.done:
		leave()
		return nil, fmt.Errorf("subak: %w", n.err)
	}
}

// identify sets the node's name and checks that the configuration lists that node.
func identify(cfg *config.Config, name string) error {
	if name != "" {
		cfg.Node.Name = name
	}
	if cfg.Nodes.Auto() {
		if err := config.CheckNodeName(cfg.Node.Name); err != nil {
			return fmt.Errorf("subak: Options.Node: %w", err)
		}
		return nil
	}
	if cfg.Node.Name == "" {
		return errors.New("subak: node.name: is missing; fix: set Options.Node to one of the names in nodes")
	}
	for _, n := range cfg.Nodes {
		if n.Name == cfg.Node.Name {
			return nil
		}
	}
	return fmt.Errorf("subak: node.name: %q is not in nodes; fix: list it there, or set Options.Node to a name that is", cfg.Node.Name)
}

// Class returns the handle of a class; keep and reuse it. The error is [limit.ErrUnknown]
// if the budgets in force have no such class, and this version of the program does not add it.
func (n *Node) Class(budget, class string) (*limit.Class, error) {
	return n.node.Class(budget, class)
}

// Keys returns the handle of the key limits: [Config].KeyLimits, or key_limits in a [File] or [YAML].
func (n *Node) Keys() *keylimit.Limits { return n.keys }

// Ready reports whether the node is enforcing its share of the budgets, and why or why not. It
// agrees with /readyz.
func (n *Node) Ready() (ok bool, reason string) {
	select {
	case <-n.done:
		return false, "the node has ended"
	default:
		return n.node.Ready()
	}
}

// WaitReady returns when the node is ready. If ctx or the node ends first, the error says
// why the node was not ready.
func (n *Node) WaitReady(ctx context.Context) error {
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for {
		ok, reason := n.Ready()
		if ok {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("subak: not ready: %s: %w", reason, ctx.Err())
		case <-n.done:
			return fmt.Errorf("subak: the node has ended: %w", errors.Join(n.err, limit.ErrClosed))
		}
	}
}

// Reload reads the configuration again, as SIGHUP does for the binary. Listeners change on
// this node; nodes and budgets change in the whole cluster. The result is logged. An
// invalid configuration changes nothing.
func (n *Node) Reload() {
	select {
	case n.reload <- syscall.SIGHUP:
	default: // a pending reload will read the same source
	}
}

// GossipAddr returns the address that gossip listens on. If the system chose the port,
// give this to other nodes as a seed.
func (n *Node) GossipAddr() string { return n.node.GossipAddr() }

// Metrics returns the node's metrics, so that the program can serve them with its own, as in
// prometheus.Gatherers{prometheus.DefaultGatherer, node.Metrics()}. They omit go_* and process_*.
func (n *Node) Metrics() prometheus.Gatherer { return n.node.Metrics() }

// Done is closed when the node has stopped: after Close, or because one of its components failed.
// Handles refuse all requests from then on.
func (n *Node) Done() <-chan struct{} { return n.done }

// Close returns the node's borrowed capacity, leaves the cluster, drains the listeners and stops.
// It returns the error of any component that had failed. If ctx ends first, Close returns its error
// and the shutdown continues in the background. Close may be called more than once. Finish the
// program's own work first, because handles refuse afterwards.
//
// With automatic membership, Close also waits until the members have removed this node. A program
// that exits before then counts as crashed.
func (n *Node) Close(ctx context.Context) error {
	n.stop()
	if n.forTest { // a test's context ends before its cleanup, and synctest panics if goroutines remain
		ctx = context.WithoutCancel(ctx)
	}
	select {
	case <-n.done:
		return n.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
