package node

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/state"
)

// A node that was stopped only briefly resumes its base without its peers (rule "quick-restart"). Only the
// lease clock can tell how long a stop was, since the wall clock may be set. So the running node records that
// clock's reading every second, and a restart is quick only within the same boot.

// markAlive records that a restart would now be a quick one. A failure only makes the restart wait for peers.
func (n *Node) markAlive(t loop.Turn) {
	if n.state == nil || n.bootID == "" || n.owned.handingOver || t.Provisional || t.Automatic() || !t.Core.Ledger().Continuable() {
		return
	}
	n.state.MarkAlive(state.Alive{Boot: n.bootID, Incarnation: t.Core.Ledger().Incarnation(), At: t.Now})
}

// beginHandover invalidates the record, because no restart after a handover may be a quick one (rule
// "retire-after-handover"). The ledger ensures that too.
func (n *Node) beginHandover() {
	n.owned.handingOver = true
	if n.state != nil && n.bootID != "" {
		_ = n.state.ClearAlive(n.bootID)
	}
}

// endHandover reports whether the node has handed over. If not, it never will, and may restart quickly again.
func (n *Node) endHandover(t loop.Turn) bool {
	t.Core.Ledger().DeferHandover(math.MaxInt64)
	n.owned.handingOver = false
	n.markAlive(t)
	return t.Core.Ledger().Tenure(t.Now).HandedOver
}

// restartsQuickly reports whether the incarnation that saved stored was alive a moment ago.
func (n *Node) restartsQuickly(stored *ledger.Stored) bool {
	if n.state == nil || n.bootID == "" || stored == nil {
		return false
	}
	last := n.state.LastAlive()
	stopped := time.Duration(n.clock.Now() - last.At)
	return last.Boot == n.bootID && last.Incarnation == stored.Incarnation && stopped >= 0 && stopped < change.QuickRestartMax
}
