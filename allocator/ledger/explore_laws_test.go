package ledger

import (
	"fmt"
	"math"

	"github.com/subak-io/subak/allocator"
)

// enforced returns the rate that node i's data plane admits, according to that node's clock.
func (w *smallWorld) enforced(s *worldState, i int) allocator.Rate {
	p := s.actors[i]
	if p == nil {
		return 0
	}
	now := w.clock(i, s.t)
	for _, st := range p.plane {
		if now < st.Until {
			return st.Rate
		}
	}
	return 0
}

func (w *smallWorld) sum(s *worldState) (total allocator.Rate) {
	for i := range w.nodes {
		total += w.enforced(s, i)
	}
	return total
}

// limit returns the budget in force: that of the newest config epoch that any node has activated, or
// that of a later one whose limit the nodes may use at once.
func (w *smallWorld) limit(s *worldState) allocator.Rate {
	greatest := w.epochs[s.greatest]
	limit := limitOf(greatest, 0)
	for i, e := range w.epochs {
		if e.Scales && greatest.ID.Less(e.ID) && w.epochExists(s, i) {
			limit = max(limit, limitOf(e, 0))
		}
	}
	return limit
}

// laws returns the invariant that s violates, or "" if all hold.
func (w *smallWorld) laws(s *worldState) string {
	if sum, limit := w.sum(s), w.limit(s); sum > limit {
		return fmt.Sprintf("the sum enforced is %s, the budget %s", amount(sum), amount(limit))
	}
	for i := range w.nodes {
		for j := range w.nodes {
			if p, q := s.actors[i], s.actors[j]; i != j && p != nil && q != nil {
				if text := w.lawOfLoan(s, p.l, q.l); text != "" {
					return text
				}
			}
		}
	}
	return w.lawOfCeilings(s)
}

// lawOfLoan: a borrower never uses more of a lender's base than
// the lender counts as lent.
func (w *smallWorld) lawOfLoan(s *worldState, lender, borrower *Ledger) string {
	i, j := lender.cfg.Self, borrower.cfg.Self
	r := borrower.PeerRow(i)
	if r == nil || r.Inc != lender.Incarnation() || lender.incarnation.Quarantined() {
		return "" // the lending incarnation has ended, so only the check of the sum applies
	}
	for _, b := range mirrorsOf(borrower).books {
		in := b.in[i]
		if in.amount == 0 || w.clock(int(j), s.t) >= in.end {
			continue
		}
		if out := outTo(as[bookMirror](lender.books.Named(b.name)), j, w.clock(int(i), s.t)); in.amount > out {
			return fmt.Sprintf("%s uses %s of %s's base, %s counts only %s as lent to it",
				w.nodeName(j), amount(in.amount), w.nodeName(i), w.nodeName(i), amount(out))
		}
	}
	return ""
}

// outTo recomputes rule "count-in-flight" without the ledger's optimizations: the largest unexpired
// loan to each incarnation of borrower j, summed.
func outTo(b *bookMirror, j NodeID, now int64) (total allocator.Rate) {
	if b == nil {
		return 0
	}
	var maximum [maxIncarnations]allocator.Rate
	for _, e := range b.out[j] {
		if now < e.end {
			maximum[e.borrowerInc] = max(maximum[e.borrowerInc], e.amount)
		}
	}
	for _, x := range maximum {
		total += x
	}
	return total
}

// kept returns how much of its base node i may be using or have lent.
func (w *smallWorld) kept(s *worldState, i int) (k allocator.Rate) {
	p := s.actors[i]
	if p == nil || p.l.incarnation.Superseded() {
		return 0
	}
	for _, b := range p.l.books.All() {
		var out allocator.Rate
		for j := range w.nodes {
			out += outTo(as[bookMirror](b), NodeID(j), w.clock(i, s.t))
		}
		if p.l.incarnation.Proved() {
			out = max(out, b.OwnAt(w.clock(i, s.t)))
		}
		k += out
	}
	return k
}

// lawOfCeilings checks that the bases in use or lent fit the budget of the newest activated epoch.
// It detects a bug earlier than the check of the enforced sum.
func (w *smallWorld) lawOfCeilings(s *worldState) string {
	var total allocator.Rate
	for i := range w.nodes {
		total += w.kept(s, i)
	}
	if limit := w.limit(s); total > limit {
		return fmt.Sprintf("the bases kept add up to %s, the budget is %s", amount(total), amount(limit))
	}
	return ""
}

// activated runs when process p activates a config epoch. It checks that every affected running
// node uses and lends at most its base in that epoch, as the node promised when it acknowledged the
// epoch.
func (w *smallWorld) activated(s *worldState, p *actor) string {
	e := p.l.Epoch()
	for i := range w.nodes {
		q := s.actors[i]
		if q == nil || q == p || e.ID.Less(q.l.Active()) || !q.l.incarnation.Proved() {
			continue
		}
		var base allocator.Rate
		if k := e.Position(NodeID(i)); k >= 0 {
			base = e.Budgets[0].Base[k] * w.limit(s) / limitOf(e, 0) // the node may have a later, higher limit
		}
		if kept := w.kept(s, i); kept > base && !e.HasTakeover() { // with takeover, a node may also use parts of absent nodes' bases
			return fmt.Sprintf("%s activates epoch %s while %s keeps %s, its new base is %s",
				w.nodeName(p.l.cfg.Self), w.epochName(e.ID), w.nodeName(NodeID(i)), amount(kept), amount(base))
		}
	}
	return ""
}

// heals ends every fault in s: it restarts dead nodes, delivers the newest epoch to all, and lets
// all nodes exchange rows. It returns an error text if the entire budget is not in use afterwards.
func (w *smallWorld) heals(s worldState) string {
	s.crashes = 0
	newest := uint8(0)
	for i := range w.nodes {
		if s.actors[i] == nil || s.actors[i].l.tenure.Leaving() {
			w.begin(&s, NodeID(i), w.epochs[0], false)
		}
		newest = max(newest, w.index(s.actors[i].l.Epoch().ID))
	}
	do := func(m move) {
		if n, possible, broken := w.applyMove(&s, m, nil); possible && broken == "" {
			s = n
		}
	}
	const rounds = 14
	for range rounds {
		for i := range NodeID(w.nodes) {
			do(move{kind: learn, node: i, arg: newest})
			do(move{kind: publish, node: i, arg: uint8(len(w.wants[i]) - 1)})
			for j := range NodeID(w.nodes) {
				do(move{hear, i, j, newestMail})
			}
		}
		do(move{kind: tick})
	}
	// Run a last round without advancing time, so that no loan expires before it is used.
	for i := range NodeID(w.nodes) {
		do(move{kind: publish, node: i, arg: uint8(len(w.wants[i]) - 1)})
		for j := range NodeID(w.nodes) {
			do(move{hear, i, j, newestMail})
		}
	}
	if sum, limit := w.sum(&s), limitOf(w.epochs[s.greatest], 0); sum != limit {
		return fmt.Sprintf("after %d rounds without faults the sum enforced is %s of %s", rounds, amount(sum), amount(limit))
	}
	return ""
}

// isLastStep reports whether st is the final step of a rate schedule, which never ends.
func isLastStep(st Step) bool { return st.Until == math.MaxInt64 }
