// Package node assembles and runs one Subak node: gossip, the core that computes shares, the
// limiters, the frontends and the admin interface.
//
// # Model
//
// One goroutine, the main loop, owns the core (package internal/core), which decides this node's
// share of each budget. Gossip messages and admin requests reach the loop through bounded channels.
// Client requests never involve it. They are decided by the limiters alone, whose rate schedules
// the loop replaces, so decisions continue if the loop, the peers or the network fail. If the loop
// stalls, a watchdog falls back to the node's static share.
//
// # Files
//
//	open.go     creates the components and connects them
//	start.go    loads the persisted state and creates a core
//	loop.go     the main loop; watchdog.go detects its stalls
//	inforce.go  publishes new budgets to the frontends
//	durable.go  lists the kinds of durable state
//	admin.go    implements the admin interface; status_cache.go caches the status
//	replica.go  the mode used by `subak ratelimit`
//	embedded.go serves a program that embeds the node
//	leave.go    graceful shutdown
//
// # Components
//
// Each component is a package that owns its state, and receives only the dependencies that it
// needs:
//
//	./joining              joins, founds or leaves a cluster
//	./netcheck             tests the network to the seeds and from the peers
//	./changes              configuration changes, canary trials, reloads and rollouts
//	./accounts             tenants' usage, allowance counts and bills
//	./keylimits            the counter for key limits
//	./keyfiles             loads and watches the key limits' files of keys
//	./keyadmin             overrides of individual keys, and the most refused keys
//	./overload             the budgets and keys that the cluster refuses most
//	./refusals             the input of the cluster's overview
//	internal/frontend      HTTP listeners, Envoy services and quotas
//	internal/durable       loads, saves and hands over counts, overrides and bills
//	internal/admin/status  status, readiness, alarms and metrics
//	internal/core/loop     runs functions on the main loop
//
// # Startup and shutdown
//
// A node starts from the persisted state in its data directory. Its configuration file applies once
// the members agree on it. Without such state it admits nothing, requests the current config epoch from
// its peers, and waits for them to confirm its restart, or forms a new cluster with them. When
// its context ends, it closes its frontends, gives up its capacity, drains its requests and stops.
// Each stage has a timeout.
//
// # Concurrency
//
// Run blocks until all goroutines that it started have stopped. The methods of Node are safe for
// concurrent use.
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
	"github.com/subak-io/subak/internal/base/hostaddr"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/internal/node/accounts"
	"github.com/subak-io/subak/internal/node/changes"
	"github.com/subak-io/subak/internal/node/clocks"
	"github.com/subak-io/subak/internal/node/joining"
	"github.com/subak-io/subak/internal/node/keyfiles"
	"github.com/subak-io/subak/internal/node/keylimits"
	"github.com/subak-io/subak/internal/node/netcheck"
	"github.com/subak-io/subak/internal/node/overload"
	"github.com/subak-io/subak/internal/node/refusals"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Options are the settings of a node that do not come from its configuration file.
type Options struct {
	// Log must not block, because the node logs on its main loop and with locks held. See package logqueue.
	Log     *slog.Logger
	Version string
	// DrainMax overrides node.drain unless it is 0.
	DrainMax time.Duration
	// Load, if set, reads the configuration again when Reload receives a value (SIGHUP). Changes to
	// listeners apply only at this node, while changes to nodes and budgets apply to the entire
	// cluster.
	Load   func() (*config.Config, error)
	Reload <-chan os.Signal
	// Files are the paths that Load reads. They are watched for changes if node.watch is set.
	Files []string
	// BootstrapFile optionally names a file through which the operator can bootstrap a new cluster
	// after startup. Writing "true" to the file has the same effect as the setting `cluster.state:
	// new`.
	BootstrapFile string
	// Level, if set, is the level variable of Log. A reload sets it to log.level.
	Level *slog.LevelVar
	// NoAdmin disables the admin interface, regardless of the configuration.
	NoAdmin bool
	// Program names the program inside which the node runs, or is "" for the binary. The node then applies that
	// program's limits as [changes.Rollout] describes, and [Node.Metrics] omits the metrics of the process.
	Program string
	// Baseline selects an alternative algorithm for comparison with Subak's; see core.Config. It is
	// "" in normal use.
	Baseline string
	// Replica, if set, runs the node as one of several independent replicas that share only key
	// counts.
	Replica *Replica
	// Host is the zero value except in tests and in subak drill.
	Host Host
	// Started, if set, is called once all listeners accept connections.
	Started func(*Node)
	// Stopping, if set, is called when shutdown begins, with the maximum duration of the shutdown.
	Stopping func(atMost time.Duration)
	// Draining, if set, is called repeatedly while shutdown waits for requests in flight.
	Draining func(requests int64, atMost time.Duration)
}

// Node is one running node.
type Node struct {
	cfg     *config.Config // the configuration at startup
	opts    Options
	log     *slog.Logger
	started time.Time
	clock   *clock.Boot
	reg     *prometheus.Registry
	calls   loop.Calls
	wake    chan struct{} // see wakeLoop

	volume       *volume.Volume // gives all writes to the data directory a deadline
	state        *state.Dir     // nil without a data directory
	bootID       string         // identifies the machine's boot; empty if the system does not tell
	gossip       *gossip.Gossip
	rpc          peer.RPC // register all handlers before openParts connects it
	outbox       *outbox
	frontends    *frontend.Manager
	wholeBursts  sharedbucket.WholeBursts
	handles      *limit.Set // for a program that embeds the node
	web          *web.Server
	backups      *snapshot.Service
	checkpointer *snapshot.Checkpointer // nil without a witness
	resumed      bool                   // the node found its persisted state at startup
	quickRestart bool                   // the previous process ran a moment ago
	joining      *joining.Manager
	network      *netcheck.Watch
	changes      *changes.Manager
	reloader     *changes.Reloader
	rollout      *changes.Rollout
	bills        *accounts.Bills
	forecasts    *forecast.Forecaster
	digests      fileDigests
	clocks       *clocks.Comparer
	accounts     *accounts.Accounts
	keys         *keylimits.Keys
	keyFiles     *keyfiles.Watcher
	durable      *durable.Driver
	mux          peer.Mux
	keyAdmin     keyAdmin
	overload     *overload.Budgets
	refusals     *refusals.Collector
	incidents    *status.Incidents
	drops        status.Drops
	watchdog     watchdog

	owned loopState

	inForce        atomic.Pointer[inForce]
	lastStatus     atomic.Pointer[api.Status]
	requestedCells requestedCells
	epochs         epochWatch
	statusWanted   atomic.Bool // a caller received a cached status that is getting old, so the main loop should refresh the cache
	leaving        atomic.Bool
}

// Run runs one node until ctx ends and shutdown is complete. It returns an error if the node could
// not start or a component failed.
func Run(ctx context.Context, cfg *config.Config, opts Options) error {
	n, err := open(cfg, opts)
	if err != nil {
		return err
	}
	return n.run(ctx)
}

// run starts all components, waits for ctx to end or a component to fail, and stops them.
func (n *Node) run(ctx context.Context) error {
	opts := n.opts
	admin := "none"
	epochName := "not known yet"
	if n.web != nil {
		admin = n.web.Addr()
	}
	if !n.joining.Provisional() {
		epochName = n.owned.core.Epoch().ID.String()
	}
	if opts.Baseline != "" {
		n.log.Warn("THIS NODE IS A BASELINE FOR COMPARISONS, NOT SUBAK: do not use it to protect a real service", "baseline", opts.Baseline)
	}
	n.log.Info("node starts", "node", n.cfg.Node.Name, "cluster", n.cfg.Cluster.Name, "version", opts.Version,
		"gossip", n.gossip.Addr(), "admin", admin, "epoch", epochName)
	// The components must outlive ctx, because the graceful shutdown still needs them.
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
	part(n.shareForecasts)
	part(n.keyFiles.Run)
	part(n.overload.Run)
	part(n.refusals.Run)
	part(n.compareFiles)
	part(func(ctx context.Context) error { n.clocks.Run(ctx, n.runningPeers); return nil })
	part(n.gossip.Run)
	part(func(ctx context.Context) error { n.network.Run(ctx, n.gossip, n.leaving.Load); return nil })
	part(func(ctx context.Context) error { n.network.WatchAddress(ctx, &n.cfg.Gossip, hostaddr.Has); return nil })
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

// Class returns the handle of a class, for a program that embeds the node. The handle refuses all
// requests once the node has stopped.
func (n *Node) Class(budget, class string) (*limit.Class, error) {
	return n.handles.Class(budget, class)
}

// Reload reloads the configuration as Options.Reload does, and returns the result.
func (n *Node) Reload(ctx context.Context) (api.Reload, error) { return n.reloader.Reload(ctx) }

// GossipAddr returns the address that gossip listens on.
func (n *Node) GossipAddr() string { return n.gossip.Addr() }

// GossipMembers returns the other nodes in the gossip membership list.
func (n *Node) GossipMembers() []gossip.Member { return n.gossip.Members() }

// Metrics returns the node's metrics.
func (n *Node) Metrics() prometheus.Gatherer { return n.reg }

// RequestedCost returns the total cost of all requests since startup, admitted or refused. Besides
// its cost in the budgets, a request adds 1 for each key limit that checks it, and 1 for each
// envoyproxy/ratelimit counter that it updates.
func (n *Node) RequestedCost() (sum int64) {
	var buffer [enforce.MaxClasses]enforce.Counts
	for _, b := range n.inForce.Load().budgets {
		counts := buffer[:len(b.Classes)]
		b.Limiter.Counts(counts)
		for _, c := range counts {
			sum += c.Admitted + c.Refused
		}
	}
	if sums := n.Keys().Sums(); sums != nil {
		sum += sums.Added.Load()
	}
	if limits := n.Keys().WithStated(); limits != nil {
		for _, e := range limits.Entries {
			for result := range e.Counts {
				sum += e.Counts[result].Load()
			}
		}
	}
	return sum
}

const watchEvery = 500 * time.Millisecond

// watch runs the watchdog for the main loop, and checks for file descriptor exhaustion, until ctx
// ends.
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
