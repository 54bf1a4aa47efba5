package node

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// The status is cached. The cells (figures for one class at one node) account for most of its cost
// in time and memory, but probes, metrics and web pages need few or none of them. The cached status
// therefore has cells only for the budgets that were requested recently.

// cellsRetention is how long a budget's cells stay in the cached status after they were requested.
// It is longer than the interval between the updates of a status stream.
const cellsRetention = 3 * time.Second

// requestedCells records when each budget's cells were last requested. It is safe for concurrent
// use.
type requestedCells struct {
	mu sync.Mutex
	at map[string]time.Time // by budget, or status.AllBudgets
}

func (a *requestedCells) record(budget string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.at == nil {
		a.at = map[string]time.Time{}
	}
	a.at[budget] = time.Now()
}

func (a *requestedCells) recent() map[string]time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.at, func(_ string, at time.Time) bool { return time.Since(at) > cellsRetention })
	return maps.Clone(a.at)
}

// epochWatch detects that the cached status predates a configuration change. An operator who has
// just seen the change succeed would mistake such a status for a failure.
type epochWatch struct {
	adopted, active ledger.EpochID // used only on the main loop
	changed         atomic.Bool    // the epoch has changed since the status was last refreshed
}

func (w *epochWatch) observe(c *core.Core) {
	if adopted, active := c.Epoch().ID, c.Active(); adopted != w.adopted || active != w.active {
		w.adopted, w.active = adopted, active
		w.changed.Store(true)
	}
}

func (n *Node) refreshStatus(t loop.Turn) {
	defer n.epochs.changed.Store(false)
	asked := n.requestedCells.recent()
	_, all := asked[status.AllBudgets]
	n.lastStatus.Store(n.owned.board.Status(n.facts(t), func(budget string) bool {
		_, one := asked[budget]
		return all || one
	}))
}

// Status returns a status that is at most a second old, unless the main loop is stalled. With
// frequent calls, it is refreshed four times a second.
func (n *Node) Status() api.Status { return n.cachedStatus(status.AllBudgets) }

// cachedStatus is like Status, but guarantees cells and loans only for the named budget, or for
// none if budget is "".
func (n *Node) cachedStatus(budget string) api.Status {
	moved := n.epochs.changed.Load() // load this flag first, so that the status loaded next is at least as recent
	last, lacking := n.lastStatus.Load(), false
	if budget == status.AllBudgets {
		n.requestedCells.record(budget)
		lacking = slices.ContainsFunc(last.Budgets, func(b api.Budget) bool { return b.Cells == nil })
	} else if b := last.Budget(budget); b != nil {
		n.requestedCells.record(b.Name)
		lacking = b.Cells == nil
	}
	switch age := time.Since(last.Time); {
	case age >= time.Second || lacking || moved:
		if !n.calls.Do(n.refreshStatus) {
			return n.staleStatus()
		}
	case age >= statusEvery/2:
		n.statusWanted.Store(true)
	}
	return *n.lastStatus.Load()
}

// staleStatus returns the cached status, with a reason that says how old it is. Readiness is unchanged,
// because the limiters keep deciding requests without the main loop.
func (n *Node) staleStatus() api.Status {
	s := *n.lastStatus.Load()
	cause := "does not answer, probably for lack of CPU; fix: " + status.StarvedFix
	if n.volume.SlowSince(time.Now().Add(-time.Second)) {
		cause = "waits for the disk of cluster.data_dir"
	}
	s.SetReadiness(s.Readiness.WithPrefix("this status is %.0f s old, because the decision loop %s. At that time: ", time.Since(s.Time).Seconds(), cause))
	return s
}

// recentlyReady is Ready for the request path. It does not wait for the main loop while the last
// status says that the node is ready, and only asks for a newer one.
func (n *Node) recentlyReady() (bool, string) {
	last := n.lastStatus.Load()
	if last == nil { // proxies can connect to the gossip port as soon as it is open
		return false, "the node is starting"
	}
	if !last.Ready {
		return n.Ready()
	}
	if time.Since(last.Time) >= time.Second {
		n.statusWanted.Store(true)
	}
	return true, last.Reason
}
