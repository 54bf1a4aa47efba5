// Package status says how a node is doing: as the JSON of the admin interface, in words, as
// alarms, as readiness and as metrics.
//
// # Model
//
// It decides nothing. The loop gathers [Facts], and a [Reporter] derives an [api.Status] from
// them. The board remembers only since when nodes are absent and what it has logged. Metrics
// are read from a finished status, so all views agree.
//
// # Concurrency
//
// A Board belongs to the loop. [Incidents], [Drops] and the collectors are safe for concurrent use.
package status

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// Facts are what a node knows in one turn of its loop. Nothing here changes them.
type Facts struct {
	loop.Turn
	Config  *config.Config // as at the start
	File    *config.Config // as last loaded
	Gossip  *gossip.Gossip
	Replica bool // it is a single node that shares the counts of keys with its peers
	Leaving bool
	Unready string // what another part of the node still waits for
	Lineage Lineage
	Change  Change
	// Alarms are those that the node's other parts raise.
	Alarms []api.Alarm
	// Prefilled has the fields of the status that need no words: Version, Baseline, Uptime,
	// Dropped, FileDiffers, Reload, Tenants and Keys.
	Prefilled api.Status
}

// Lineage is what a node without an epoch or a majority waits for, in words.
type Lineage struct {
	Stopped   string // why a provisional node is not ready
	Regroup   string // when the nodes without a majority begin anew
	Duplicate string // a clause to append if the peers know this name at another address
}

// Change is the change of the configuration that is under way. It is zero if there is none.
type Change struct {
	Words   string
	Reason  string   // why it is not in force
	Awaited []string // the nodes that it waits for
}

// Reporter turns facts into answers. Only the loop may use it.
type Reporter struct {
	log         *slog.Logger
	ledger      ledger.Status // scratch
	absent      map[ledger.NodeID]absence
	alarmed     map[alarmKey]int64 // when each active alarm was logged last, lease clock
	live        map[string]bool    // the peers that were ever live, and whether they are
	lowered     []string           // the budgets of which the log has said that adapt lowers them
	older       []string           // see olderPeers; as of the last Watch, because Sums cannot ask gossip
	periods     Periods
	loggedReady *bool // the readiness logged last
}

// NewReporter returns a board that logs the changes of readiness, alarms and peers.
func NewReporter(log *slog.Logger) *Reporter { return &Reporter{log: log} }

// view is the facts of one turn, with what most answers derive from them. Its methods change nothing.
type view struct {
	Facts
	ledger  *ledger.Status
	absent  map[ledger.NodeID]absence
	periods *Periods
	// silent is [core.Core.Silent], which is too costly to ask for each budget.
	silent func() ([]string, core.Remedy)
	older  []string              // as in Board
	loans  [][]ledger.LoanStatus // by budget; see loansOf
}

func (b *Reporter) view(f Facts) *view {
	f.Core.Ledger().Status(f.Now, &b.ledger)
	v := &view{Facts: f, ledger: &b.ledger, periods: &b.periods, older: b.older}
	v.silent = sync.OnceValues(func() ([]string, core.Remedy) { return f.Core.Silent(f.Now) })
	b.absent = v.absences(b.absent)
	v.absent = b.absent
	return v
}

// Watch logs what has changed. Call it about once a second, so that the times since when
// nodes are absent are right whenever somebody asks.
func (b *Reporter) Watch(f Facts) {
	v := b.view(f)
	if ready, reason := v.readiness(v.join()); b.loggedReady == nil || *b.loggedReady != ready {
		b.loggedReady = &ready
		b.log.Info("readiness", "ready", ready, "reason", reason)
	}
	b.logAlarms(v)
	b.logPeers(v)
	b.logLowered(v)
	b.older = v.olderPeers()
}

// AllBudgets is no name of a budget, and stands for all.
const AllBudgets = "\x00"

// Status returns a snapshot that the caller may keep. Only some budgets have cells and loans.
func (b *Reporter) Status(f Facts, withCells func(budget string) bool) *api.Status {
	v, c, s := b.view(f), f.Core, new(f.Prefilled)
	s.Time, s.Node, s.Cluster = time.Now(), f.Config.Node.Name, f.Config.Cluster.Name
	s.TickMillis, s.TermMillis = Millis(f.Config.Gossip.Tick), Millis(f.Config.Gossip.Term)
	s.Join, s.Frozen, s.Change = v.join(), c.Frozen(), f.Change.Words
	s.Proved, s.Quarantine = v.ledger.Proved, v.ledger.Quarantine.Seconds()
	s.Provisional, s.Member = f.Provisional, !f.Provisional && c.Position() >= 0
	if l := v.ledger; !f.Provisional { // the epoch of the file is not in force
		s.Epoch = api.Epoch{
			Version: l.Epoch.Version, Hash: fmt.Sprintf("%016x", l.Epoch.Hash),
			Fingerprint: fmt.Sprintf("%016x", c.Epoch().Root), Acked: l.Acked, Active: l.Active == l.Epoch,
		}
	}
	s.Ready, s.Reason = v.readiness(s.Join)
	s.Alarms = v.alarms()
	s.Steering = c.Steering().Status(f.Now, false)
	v.members(s)
	v.describeMembership(s)
	v.describeReplicas(s)
	v.markUnreachable(s)
	s.Describe(f.Config.LiveFor())
	for _, budget := range c.Budgets() {
		s.Budgets = append(s.Budgets, v.budgetStatus(budget, withCells(budget.Name)))
	}
	s.NoteTakeover()
	return s
}

// Sums returns what Status says of whole budgets, without its cells. It is cheap.
func (b *Reporter) Sums(t loop.Turn) []api.Sum {
	t.Core.Ledger().Status(t.Now, &b.ledger)
	v := view{Facts: Facts{Turn: t}, ledger: &b.ledger, older: b.older}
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

// Millis converts a duration for the admin interface.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Seconds says a time in nanoseconds to the second.
func Seconds(ns int64) string { return time.Duration(max(ns, 0)).Round(time.Second).String() }

// Names lists the first few of them.
func Names(names []string) string { return strings.Join(api.Abbreviate(names, 8), ", ") }

// ReachOf puts what gossip found into the form of the admin interface.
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
