package schedule

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// A ghost is a hung process that a second process of the same name has replaced. Its control loop
// has stopped, but its data plane still admits requests. In general that is unsafe, because both
// processes use the node's base share, so only a process without a base share becomes a ghost here.
// That still tests that lenders account for the capacity that the ghost has borrowed (rule
// "count-each-incarnation"). No lender restarts in a run with ghosts, because rule "short-quarantine"
// tracks node names, not incarnations.

// hang stops p's control loop for good while p keeps admitting requests (p becomes a ghost). It
// does nothing if that would break the protocol's assumptions.
func (w *world) hang(p *process) {
	if !w.mayHang(p) || !w.mayLoseState(p.name, false) {
		return
	}
	w.logf("n%d (%d) hangs", p.name, p.l.Incarnation())
	w.seen.Hung++
	w.procs[p.name] = nil
	w.ghosts = append(w.ghosts, p)
}

// mayHang reports whether p enforces only borrowed capacity and lends nothing.
func (w *world) mayHang(p *process) bool {
	now := p.clock.At(w.t)
	borrows := false
	for u := range w.budgets {
		pl := &p.planes[u]
		if n := len(pl.steps); n > 0 && pl.steps[n-1].Rate > 0 { // this rate outlasts all loans, so it is not borrowed
			return false
		}
		// With takeover, p must neither use nor lend a base, and must have no part of one.
		if w.Takeover && (p.committed[u] > 0 || p.l.Parts(now, 0) != ledger.Parts{}) {
			return false
		}
		borrows = borrows || pl.rate > 0
	}
	for b := range p.l.Budgets() {
		if _, until := p.l.Fallback(b); until > now || p.l.Claim(now, b) > 0 {
			return false
		}
	}
	return borrows
}

// advanceGhosts expires the loans that hung processes (ghosts) still use, each by its own clock,
// and removes the ghosts whose loans have all expired.
func (w *world) advanceGhosts() {
	w.ghosts = slices.DeleteFunc(w.ghosts, func(g *process) bool {
		w.advance(g)
		if slices.ContainsFunc(g.planes[:], func(pl plane) bool { return len(pl.steps) > 1 }) {
			return false
		}
		w.stop(g)
		return true
	})
}
