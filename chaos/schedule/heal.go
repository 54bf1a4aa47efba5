package schedule

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

const (
	// healRounds is the number of gossip rounds after the last fault within which all nodes must be
	// active on one epoch. It covers the longest quarantine or forced-removal wait (4 s plus the
	// drift margin), and some rounds for propagation.
	healRounds = 60
	// serveRounds is the number of further rounds within which the only node with demand must have
	// the entire budget. It covers the longest loan.
	serveRounds = 60
)

// heal ends all faults, starts the stopped nodes, delivers every row and checks that the
// cluster recovers. It makes no random choice.
func (w *world) heal() {
	if !w.stopLeavers() {
		return
	}
	w.seen.Healed++
	w.calm = true
	for i := range w.nodes {
		if w.procs[i] == nil {
			w.start(ledger.NodeID(i), w.greatest, w.seed&^1, late, false)
		}
	}
	for i := range w.nodes {
		p := w.procs[i]
		if p == nil {
			return
		}
		p.paused = false
		w.empty(uint8(i))
		p.l.Freeze(false)
	}
	sure := w.mustHeal()
	if !w.gossipUntil(healRounds, w.allActive) {
		// Evaluate mustHeal again, because more state may have been lost during these rounds: a
		// node discards its state when it sees a higher incarnation of its own name.
		if sure && w.mustHeal() {
			w.fail("heal", "not proved and active on one epoch after %d rounds: %s", healRounds, w.describeProcesses())
		}
		return
	}
	newest := w.newest()
	who := w.procs[newest.Roster[len(newest.Roster)-1].ID]
	for i := range w.nodes {
		w.procs[i].demand = [maxBudgets]allocator.Rate{}
	}
	who.demand = w.limits
	if w.gossipUntil(serveRounds, func() bool { return w.served(who) }) {
		w.seen.HealChecked++
	} else if sure {
		w.fail("heal", "n%d, with the only demand, does not enforce the budgets %d after %d rounds, or digests differ: %s", who.name, w.limits[:w.budgets], serveRounds, w.describeProcesses())
	}
}

// mustHeal reports whether the protocol guarantees recovery. It does not if half or more of a
// roster lost their state at the same time.
func (w *world) mustHeal() bool {
	for i := range w.nodes {
		p := w.procs[i]
		if !w.majorityHasState(p.l.Epoch()) {
			return false
		}
		if act := w.list.epochOf(p.l.Active()); act != nil && !w.majorityHasState(act) {
			return false
		}
	}
	return true
}

// majorityHasState reports whether the nodes that still have their state, and belong to both epoch
// e and its parent, are a majority of each of the two rosters.
func (w *world) majorityHasState(e *ledger.Epoch) bool {
	n := 0
	for _, m := range e.Roster {
		if (len(e.ParentRoster) == 0 || isParent(e, m.ID)) && !w.procs[m.ID].l.Standing().Recovering {
			n++
		}
	}
	return 2*n > len(e.Roster) && 2*n > len(e.ParentRoster)
}

// gossipUntil runs rounds of 100 ms in which every node's row reaches every node, until done
// returns true.
func (w *world) gossipUntil(rounds int, done func() bool) bool {
	if w.Takeover {
		rounds *= 2 // a takeover vote may also have to expire
	}
	for range rounds {
		if w.failed != nil {
			return true
		}
		first := len(w.pool)
		for i := range w.nodes {
			w.nextID++
			w.publish(Action{ID: w.nextID}, w.procs[i])
		}
		w.pass(20_000_000)
		for k := first; k < len(w.pool); k++ {
			for i := range w.nodes {
				w.deliver(&w.pool[k], Action{Arg: OwnBody}, w.procs[i])
			}
		}
		for i := range w.nodes {
			w.control(w.procs[i])
			w.install(w.procs[i])
		}
		w.pass(80_000_000)
		w.pool = w.pool[:first]
		if done() {
			return true
		}
	}
	return false
}

func (w *world) newest() *ledger.Epoch {
	newest := w.greatest
	for i := range w.nodes {
		if e := w.procs[i].l.Epoch(); newest.ID.Less(e.ID) {
			newest = e
		}
	}
	return newest
}

// allActive reports whether all members of the newest epoch have activated it.
func (w *world) allActive() bool {
	newest := w.newest()
	for _, m := range newest.Roster {
		if !w.procs[m.ID].l.MayEdit() || w.procs[m.ID].l.Epoch() != newest {
			return false
		}
	}
	return true
}

// served reports whether the given process holds at least 99 % of every budget, the shares add up
// to each limit, and all members compute the same allocation.
func (w *world) served(who *process) bool {
	for u := range w.budgets {
		// The busy process may get slightly less than the limit, because targets are rounded down
		// and the remainder stays with the lenders.
		if w.sum[u] != w.limits[u] || who.planes[u].rate*100 < w.limits[u]*99 {
			return false
		}
	}
	roster := w.greatest.Roster
	return !slices.ContainsFunc(roster, func(m ledger.Member) bool { return w.procs[m.ID].digest != w.procs[roster[0].ID].digest })
}

// describeProcesses returns the state of every running process as text.
func (w *world) describeProcesses() string {
	var b strings.Builder
	for p := range w.running {
		s := p.l.Standing()
		fmt.Fprintf(&b, "\n  n%d (%d): epoch %v, active %v, proved %v, recovering %v, quarantine %v, acked %v, digest %08x, enforces",
			p.name, p.l.Incarnation(), p.l.Epoch().ID, p.l.Active(), s.Proved, s.Recovering, s.Quarantine, s.Acked, p.digest)
		for u := range w.budgets {
			fmt.Fprintf(&b, " %d", p.planes[u].rate)
		}
	}
	return b.String()
}
