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

// The cells of all budgets are most of the work and memory of a snapshot, and probes, metrics and
// pages need few or none. So a snapshot has only those that were asked for lately.

// cellsRetention is how long a budget's cells stay in the snapshots. It outlasts the gaps of a stream.
const cellsRetention = 3 * time.Second

// requestedCells remembers whose cells were asked for. It is safe for concurrent use.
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

// epochWatch notices that the snapshot is from before a change, which an operator who has just
// been told of that change would take for a failure.
type epochWatch struct {
	adopted, active ledger.EpochID // loop only
	changed         atomic.Bool    // since the last snapshot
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
	n.lastStatus.Store(n.board.Status(n.facts(t), func(budget string) bool {
		_, one := asked[budget]
		return all || one
	}))
}

// Status returns a snapshot that is at most a second old, unless the loop is stalled.
// Frequent callers get four new ones a second.
func (n *Node) Status() api.Status { return n.cachedStatus(status.AllBudgets) }

// cachedStatus is Status with the cells and loans of one budget at least. "" asks for none.
func (n *Node) cachedStatus(budget string) api.Status {
	moved := n.epochs.changed.Load() // first, so that the snapshot is not older than this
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
		n.calls.Do(n.refreshStatus)
	case age >= statusEvery/2:
		n.statusWanted.Store(true)
	}
	return *n.lastStatus.Load()
}
