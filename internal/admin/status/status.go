// Package status reports the state of a node: as the admin API's JSON, as alarms, as readiness, as
// log messages and as metrics.
//
// # Model
//
// The package makes no decisions. The node's decision loop gathers [Facts], and a [Reporter]
// derives an [api.Status] from them. The Reporter keeps only the times since which nodes have been
// absent, and a record of what it has logged. Metrics are read from a finished status, so the API,
// the dashboard and the metrics agree.
//
// status.go assembles the status, and the other files are named after their part of it. Functions
// whose names end in Words return text for operators.
//
// # Concurrency
//
// Only the decision loop may use a Reporter. [Incidents], [Drops] and the collectors are safe for
// concurrent use.
package status

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// Facts is the node's state in one iteration of its decision loop. This package only reads it.
type Facts struct {
	loop.Turn
	Config  *config.Config // the configuration at startup
	File    *config.Config // the most recently loaded configuration
	Gossip  *gossip.Gossip
	Replica bool // a subak ratelimit replica: a single-node cluster that shares key counts with peers
	Leaving bool
	Unready fault.Fault // why another component of the node is not ready
	Lineage Lineage
	Change  Change
	// Alarms are the alarms raised by the node's other components.
	Alarms  []api.Alarm
	Awaited Awaited
	// ServesKeys means that the node enforces key limits which need no majority.
	ServesKeys bool
	// NetworkFault describes a fault that the node's own test of the network has found.
	NetworkFault fault.Fault
	// DiskHangs means that an operation in the data directory has missed its deadline.
	DiskHangs bool
	// Starved is how long the process has recently been unable to run, or 0.
	Starved time.Duration
	// Prefilled has the status fields that the caller fills in: Version, Baseline, Uptime, Dropped,
	// FileDiffers, Overridden, Pins, SetElsewhere, RollingOut, DifferingReplicas, ChangedFile, Reload, Tenants, Keys, RateLimitCalls and RateLimitDomains.
	Prefilled api.Status
}

// Lineage holds the messages that explain what a node waits for when it has no config epoch or no
// majority.
type Lineage struct {
	Stopped   fault.Fault // why a provisional node is not ready
	Regroup   string      // when the nodes without a majority will form a new cluster
	Duplicate string      // a clause to append if peers have seen this node's name at another address
	// Regrouping means that the node is forming a new cluster with its peers, or only waits for the time to do so.
	Regrouping bool
	// StartedEmpty is as in [api.Status].
	StartedEmpty bool
}

// Change describes the configuration change in progress. It is the zero value if there is none.
type Change struct {
	Words   string
	Reason  string   // why the change is not in force yet
	Awaited []string // the nodes that the change waits for
}

// Reporter derives a node's status from [Facts], and logs changes in it. Only the decision loop may
// use it.
type Reporter struct {
	log     *slog.Logger
	ledger  ledger.Status // reused buffer
	absent  map[ledger.NodeID]absence
	alarmed map[alarmKey]int64 // when each active alarm was last logged, on the lease clock
	live    map[string]bool    // whether each peer is live, for the peers that have been live before
	// unreached has the time since which each member has been out of reach, on the lease clock.
	unreached   map[string]int64
	losses      map[string]losses // by peer
	lowered     []string          // the budgets that have been logged as lowered by adapt
	periods     Periods
	loggedReady *bool // the readiness that was last logged
}

// NewReporter returns a Reporter that logs changes in readiness, alarms and peers.
func NewReporter(log *slog.Logger) *Reporter { return &Reporter{log: log} }

// view is the Facts of one loop iteration, plus derived data that most parts of the status need.
// Its methods do not modify the node.
type view struct {
	Facts
	ledger    *ledger.Status
	absent    map[ledger.NodeID]absence
	periods   *Periods
	unreached map[string]int64  // see Reporter.unreached
	losses    map[string]losses // see Reporter.losses
	// silent memoizes [core.Core.Silent], which is too expensive to call for each budget.
	silent func() ([]string, core.Remedy)
	loans  [][]ledger.LoanStatus // by budget; see loansOf
}

func (b *Reporter) view(f Facts) *view {
	f.Core.Ledger().Status(f.Now, &b.ledger)
	v := &view{Facts: f, ledger: &b.ledger, periods: &b.periods}
	v.silent = sync.OnceValues(func() ([]string, core.Remedy) { return f.Core.Silent(f.Now) })
	b.absent = v.absences(b.absent)
	v.absent = b.absent
	b.unreached = v.outOfReach(b.unreached)
	v.unreached = b.unreached
	b.forgetOldLosses(f.Now)
	v.losses = b.losses
	return v
}

// Watch logs changes in readiness, alarms, peers and adaptive limits. It also records when a peer's
// capacity becomes unavailable. Call it about once a second, so that those times are accurate even
// if the status is rarely requested.
func (b *Reporter) Watch(f Facts) {
	v := b.view(f)
	if ready, reason := v.readiness(v.join()); b.loggedReady == nil || *b.loggedReady != ready {
		b.loggedReady = &ready
		b.log.Info("readiness", "ready", ready, "reason", reason.String())
	}
	b.logAlarms(v)
	b.logPeers(v)
	b.logLowered(v)
}

// AllBudgets stands for all budgets. It is not a valid budget name.
const AllBudgets = "\x00"

// Status returns a snapshot that the caller may keep. Per-node figures and loans are included only
// for the budgets that withCells selects.
func (b *Reporter) Status(f Facts, withCells func(budget string) bool) *api.Status {
	v := b.view(f)
	c := f.Core
	s := new(f.Prefilled)
	s.Time = time.Now()
	s.Node = f.Config.Node.Name
	s.Cluster = f.Config.Cluster.Name
	s.TickMillis, s.TermMillis = Millis(f.Config.Gossip.Tick), Millis(f.Config.Gossip.Term)
	s.Join = v.join()
	s.Frozen = c.Frozen()
	s.Change = f.Change.Words
	s.Proved, s.Quarantine = v.ledger.Proved, v.ledger.Quarantine.Seconds()
	s.Provisional, s.Member = f.Provisional, !f.Provisional && c.Position() >= 0
	// A node that has not joined a cluster has only an epoch derived from its own file, which is
	// not in force.
	l := v.ledger
	if !f.Provisional {
		s.Epoch = api.Epoch{
			Version: l.Epoch.Version, Hash: fmt.Sprintf("%016x", l.Epoch.Hash),
			Fingerprint: fmt.Sprintf("%016x", c.Epoch().Root), Acked: l.Acked, Active: l.Active == l.Epoch,
		}
	}
	v.describeReadiness(s)
	s.Alarms = v.alarms()
	s.Steering = c.Steering().Status(f.Now, false)
	v.members(s)
	v.describeMembership(s)
	v.describeReplicas(s)
	v.markUnreachable(s)
	s.Describe(f.Config.LiveFor())
	v.markUnstable(s)
	for _, budget := range c.Budgets() {
		s.Budgets = append(s.Budgets, v.budgetStatus(budget, withCells(budget.Name)))
	}
	s.NoteTakeover()
	if s.Keys != nil && s.Keys.Conserved != nil {
		s.Keys.Conserved.Remedy = v.ifPartsAreGone()
	}
	return s
}

// Health returns only the node's readiness, alarms and whether it is frozen, beside the prefilled fields.
func (b *Reporter) Health(f Facts) *api.Status {
	v := b.view(f)
	s := new(f.Prefilled)
	s.Frozen = f.Core.Frozen()
	v.describeReadiness(s)
	s.Alarms = v.alarms()
	return s
}

// Sums returns each budget's cluster-wide limit, share and demand, without per-node figures. It is
// much cheaper than Status.
func (b *Reporter) Sums(t loop.Turn) []api.Sum {
	t.Core.Ledger().Status(t.Now, &b.ledger)
	v := view{Facts: Facts{Turn: t}, ledger: &b.ledger}
	sums := make([]api.Sum, 0, len(b.ledger.Budgets))
	for _, budget := range t.Core.Budgets() {
		sums = append(sums, v.sum(budget))
	}
	return sums
}

func (v *view) join() api.JoinState {
	if !v.Provisional && len(v.Core.Epoch().Roster) == 1 && !(v.Replica && v.Gossip.Joined().State == gossip.Joined) {
		return api.Alone
	}
	switch v.Gossip.Joined().State {
	case gossip.Joined:
		return api.Joined
	case gossip.LostPeers:
		return api.LostPeers
	}
	return api.NeverJoined
}

// Millis converts a duration to milliseconds for the admin API.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Seconds formats a duration in nanoseconds, rounded to the second.
func Seconds(ns int64) string { return time.Duration(max(ns, 0)).Round(time.Second).String() }

// Names joins names with commas, abbreviating a list of more than eight.
func Names(names []string) string { return strings.Join(api.Abbreviate(names, 8), ", ") }

// ReachOf converts the result of gossip's reachability test to the admin API's type.
func ReachOf(r gossip.Reach) api.Reach {
	out := api.Reach{Advertised: r.Advertised, Seeds: []api.SeedReach{}, Peers: []api.PeerReach{}}
	for _, s := range r.Seeds {
		out.Seeds = append(out.Seeds, api.SeedReach{
			Seed: s.Seed, Self: s.Self, Addresses: s.Addrs, ResolveError: s.Resolve,
			UDPError: s.UDP, RTTMillis: Millis(s.RTT), TCPError: s.TCP, Hint: s.Hint,
		})
	}
	for _, p := range r.Peers {
		out.Peers = append(out.Peers, api.PeerReach{Peer: p.Peer, Address: p.Addr, UDP: p.UDP, TCP: p.TCP, Error: p.Error})
	}
	return out
}
