// Package node composes one Subak node: it wires gossip, codec, ledger,
// allocator, limiters, the doors for requests and the admin interface.
//
// # Model
//
// One goroutine, the loop, owns everything that decides shares (package internal/core).
// Gossip callbacks and admin requests reach it through bounded channels.
// Requests never do: they are decided by the limiters alone, whose schedules
// the loop replaces, and go on being decided if the loop, the peers or the
// network are gone. A watchdog puts the static share in force if the loop
// stalls.
//
// # Parts
//
// This package has the loop (loop.go), the start (start.go) and the stop (leave.go). Each other
// job is a package that owns its state, and is given only what it needs (open.go):
//
//	internal/frontend   listeners for HTTP, Envoys and quotas
//	internal/durable the life cycle of counts, overrides and bills (durable.go lists them)
//	internal/admin/status  status, readiness, alarms and metrics
//	./loop           the way to the loop's goroutine
//	./joining        finding, founding and leaving a lineage
//	./changes        the operator's changes, and trials
//	./reload         the configuration file
//	./keystaff       overrides of single keys, and the most refused ones
//	./accounts       tenants' totals and allowances' counts
//	./keylimits      the counter of key limits
//
// # Start and end
//
// A node starts from the state in its data directory, whatever its file says. Without that
// state it needs --bootstrap; otherwise it enforces 0, asks its peers for the epoch in
// force and waits for its proof. When its context ends, it closes its doors, gives up
// its capacity, drains its requests and stops (leave.go). Each stage has a timeout.
//
// # Concurrency
//
// Run blocks until everything it started has stopped. All other methods of Node
// are safe for concurrent use.
package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/fdlimit"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/internal/node/accounts"
	"github.com/subak-io/subak/internal/node/changes"
	"github.com/subak-io/subak/internal/node/joining"
	"github.com/subak-io/subak/internal/node/keylimits"
)

// Options are what a node is given beside its configuration.
type Options struct {
	Log     *slog.Logger
	Version string
	// DrainMax, unless it is 0, takes the place of node.drain.
	DrainMax time.Duration
	// Load, if set, reads the configuration again when Reload receives a value (SIGHUP).
	// Listeners change at this node; nodes and budgets change in the whole cluster.
	Load   func() (*config.Config, error)
	Reload <-chan os.Signal
	// Files are those that Load reads. They are watched if node.watch says so.
	Files []string
	// BootstrapFile, if set, acts like cluster.state: new once it contains "true".
	BootstrapFile string
	// Level, if set, is that of Log: a reload sets it to log.level.
	Level *slog.LevelVar
	// NoAdmin leaves the admin interface out, whatever the configuration says.
	NoAdmin bool
	// Baseline makes the node one of those that the product is compared with; see
	// core.Config. "" is the product.
	Baseline string
	// Replica, if set, makes a single node share the counts of keys with its like.
	Replica *Replica
	// Host is the zero value except in the fault campaign.
	Host Host
	// Started, if set, is called once all listeners accept.
	Started func(*Node)
	// Stopping, if set, is told at the beginning of the stop how long that may take.
	Stopping func(atMost time.Duration)
}

// Node is one running node.
type Node struct {
	cfg     *config.Config // as at the start
	opts    Options
	log     *slog.Logger
	started time.Time
	clock   *clock.Boot
	reg     *prometheus.Registry
	calls   loop.Calls

	state        *state.Dir // nil without a data directory
	gossip       *gossip.Gossip
	rpc          peer.RPC // set its handlers while the node opens
	outbox       *outbox
	frontends    *frontend.Manager
	handles      *limit.Set // for a program that embeds the node
	web          *web.Server
	backups      *snapshot.Service
	checkpointer *snapshot.Checkpointer // nil without a witness
	resumed      bool                   // the node has found its own state on the disk
	joining      *joining.Manager
	changes      *changes.Manager
	reloader     *changes.Reloader
	bills        *accounts.Bills
	digests      fileDigests
	accounts     *accounts.Accounts
	keys         *keylimits.Keys
	durable      *durable.Driver
	mux          peer.Mux
	keyAdmin     keyAdmin
	incidents    *status.Incidents
	drops        status.Drops
	watchdog     watchdog

	// Owned by the loop.
	core         *core.Core
	board        *status.Reporter
	loadedConfig *config.Config // the last file whose rules are in force
	reloading    bool           // the doors are about to get other rules
	keysFrom     keysSource
	namesMax     int // see compactNames
	// bootstrapped says that the operator declared the cluster new when the present core began.
	bootstrapped bool
	// configGap is the ID of the gap for a lost state file, while the node waits for its peers' configuration.
	configGap string

	inForce        atomic.Pointer[inForce]
	lastStatus     atomic.Pointer[api.Status]
	requestedCells requestedCells
	epochs         epochWatch
	statusWanted   atomic.Bool // somebody asked for a snapshot and got an old one
	leaving        atomic.Bool
	shedsByMemory  atomic.Bool // see ShedsByMemory
}

// Run runs one node until ctx ends and everything has stopped. It returns an
// error if the node could not start or a part of it failed.
func Run(ctx context.Context, cfg *config.Config, opts Options) error {
	n, err := open(cfg, opts)
	if err != nil {
		return err
	}
	return n.run(ctx)
}

// run starts everything, waits for the end and stops everything.
func (n *Node) run(ctx context.Context) error {
	opts, admin, epochName := n.opts, "none", "not known yet"
	if n.web != nil {
		admin = n.web.Addr()
	}
	if !n.joining.Provisional() {
		epochName = n.core.Epoch().ID.String()
	}
	if opts.Baseline != "" {
		n.log.Warn("THIS NODE IS A BASELINE FOR COMPARISONS, NOT SUBAK: do not use it to protect a real service", "baseline", opts.Baseline)
	}
	n.log.Info("node starts", "node", n.cfg.Node.Name, "cluster", n.cfg.Cluster.Name, "version", opts.Version,
		"gossip", n.gossip.Addr(), "admin", admin, "epoch", epochName)
	// The parts outlive ctx: what is drained after it still needs them.
	lifetime, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	fail := make(chan error)
	var parts sync.WaitGroup
	part := func(f func(context.Context) error) {
		parts.Go(func() {
			if err := f(lifetime); err != nil {
				select {
				case fail <- err:
				case <-lifetime.Done():
				}
			}
		})
	}
	part(n.runLoop)
	part(n.watch)
	part(n.durable.Run)
	if n.checkpointer != nil {
		part(n.checkpointer.Run)
	}
	part(n.accounts.Run)
	part(n.bills.Run)
	part(n.compareFiles)
	part(n.gossip.Run)
	if n.web != nil {
		part(n.web.Run)
	}
	n.frontends.Serve(part)
	part(n.reloader.Run)
	if opts.Started != nil {
		opts.Started(n)
	}
	var err error
	select {
	case <-ctx.Done():
		n.leave()
	case err = <-fail:
		n.log.Error("a part of the node failed; stopping", "err", err)
	}
	end()
	parts.Wait()
	n.log.Info("node stopped")
	return errors.Join(err, n.close())
}

// Class returns the handle of a class for a program that embeds the node. It
// refuses everything once the node has ended.
func (n *Node) Class(budget, class string) (*limit.Class, error) {
	return n.handles.Class(budget, class)
}

// GossipAddr returns the address that gossip listens on.
func (n *Node) GossipAddr() string { return n.gossip.Addr() }

// GossipMembers returns the other nodes that gossip knows.
func (n *Node) GossipMembers() []gossip.Member { return n.gossip.Members() }

// Metrics gathers what /metrics of the admin interface shows.
func (n *Node) Metrics() prometheus.Gatherer { return n.reg }

// RequestedCost returns the total cost of all requests since the start. Each key limit counts a request as 1,
// and so do the sums.
func (n *Node) RequestedCost() (sum int64) {
	for _, b := range n.inForce.Load().budgets {
		counts := make([]enforce.Counts, len(b.Classes))
		b.Limiter.Counts(counts)
		for _, c := range counts {
			sum += c.Admitted + c.Refused
		}
	}
	if sums := n.Keys().Sums(); sums != nil {
		sum += sums.Added.Load()
	}
	if limits := n.Keys().Limits(); limits != nil {
		for _, e := range limits.Entries {
			for result := range e.Counts {
				sum += e.Counts[result].Load()
			}
		}
	}
	return sum
}

const watchEvery = 500 * time.Millisecond

// watch looks after the loop and the file descriptors.
func (n *Node) watch(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(min(clock.UntilBeat(watchEvery), n.watchdog.untilNextCheck(n.clock.Now()))):
			if fdlimit.Exhausted() {
				n.incidents.Shortage()
			}
			if n.watchdog.check(n.clock.Now(), n.inForce.Load().planes) {
				n.log.Error("the decision loop is stalled; the node falls back to its own part of the limit when its loans have expired")
			}
		}
	}
}
