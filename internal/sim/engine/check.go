package engine

import (
	"fmt"
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/bound"
)

// Budget is the simulator's global view of one budget, summed over all nodes.
type Budget struct {
	Name  string
	Limit allocator.Rate // the limit in the newest config epoch that any node has activated
	// added is the bound while that epoch lacks the budget; see World.boundAdded.
	added allocator.Rate
	// raised is the highest limit in the later epochs that nodes may follow before an activation.
	raised allocator.Rate
	// shares has each node's share as of its last event. No share rises between events, so sum
	// is an upper bound on the rate enforced now.
	shares  []allocator.Rate
	sum     allocator.Rate
	Peak    int64 // highest sum of shares, in ppm of Limit
	bound   *bound.Checker
	stores  storeCheck
	central centralBucket

	Admitted []int64 // by class, units
	Offered  []int64
}

// allowed returns the bound on the sum of the shares.
func (s *Budget) allowed() allocator.Rate {
	if s.Limit == 0 {
		return s.added
	}
	return max(s.Limit, s.raised)
}

func newBudget(s *Setup, b *epoch.Budget) *Budget {
	spec := &b.Spec
	st := &Budget{
		Name: b.Name, Limit: spec.Budget, shares: make([]allocator.Rate, s.Nodes),
		Admitted: make([]int64, s.Classes), Offered: make([]int64, s.Classes),
	}
	if s.SingleRequest {
		return st // the window bound is not checked with Setup.SingleRequest
	}
	var err error
	st.bound, err = bound.New(bound.Config{
		// A fast clock fills its buckets up to RhoPPM faster.
		Limit: spec.Budget + spec.Budget/1_000_000*allocator.Rate(s.RhoPPM+1), Burst: s.Burst,
		Slots: int64(s.Nodes*s.Classes+s.MaxStaleDecisions) + s.ExtraBurst, Cost: s.MaxCost, Grain: time.Millisecond,
	})
	if err != nil {
		panic(err)
	}
	return st
}

// CheckExpiry lowers the simulator's record of the host's shares if loans (capacity leases) have
// expired since the host's last event. Call it before calling methods of h.Core directly.
func (h *Host) CheckExpiry() {
	w := h.w
	if !h.Up {
		return
	}
	for _, s := range w.Budgets {
		if now := h.Share(s.Name); now != s.shares[h.ID] {
			if now > s.shares[h.ID] {
				w.Fail("shares", "%s: the share of %s rose by time alone, from %d to %d", h.Name, s.Name, s.shares[h.ID], now)
			}
			if h.Expired != nil {
				h.Expired()
			}
			h.Logf("a loan of %s ran out: %d, was %d", s.Name, now, s.shares[h.ID])
			s.sum += now - s.shares[h.ID]
			s.shares[h.ID] = now
		}
	}
}

// checkIfChanged runs h.Check only if one of the host's shares has changed. This saves time after
// received packets, since few of them change a share.
func (w *World) checkIfChanged(h *Host) {
	for _, s := range w.Budgets {
		if h.Share(s.Name) != s.shares[h.ID] {
			h.Check()
			return
		}
	}
}

// Check runs all checks after an event at h.
func (h *Host) Check() {
	w := h.w
	if w.CustomCheck != nil {
		w.CustomCheck(h)
		return
	}
	w.trackEpoch(h)
	for i, s := range w.Budgets {
		now := h.Share(s.Name)
		if now != s.shares[h.ID] {
			w.Hash.Add(uint64(now)<<8 | uint64(h.ID))
			h.Logf("enforces %d of %s, was %d", now, s.Name, s.shares[h.ID])
			s.sum += now - s.shares[h.ID]
			s.shares[h.ID] = now
		}
		w.checkBudget(s)
		w.checkStores(h, s)
		if w.Setup.CountTokens {
			w.resizeCentral(s)
		}
		if h.Up {
			w.checkAgreement(h, i)
			w.checkTargetSum(h, i)
			w.checkStarvation(h, i)
		}
	}
	if h.Up {
		w.checkLoans(h)
		w.trackStanding(h)
	}
}

// checkBudget checks that the shares of all live nodes add up to at most the limit.
func (w *World) checkBudget(s *Budget) {
	limit := s.allowed()
	if s.sum <= limit && ppmOf(s.sum, limit) <= s.Peak {
		return
	}
	s.sum = 0
	for i, h := range w.Hosts {
		s.shares[i] = h.Share(s.Name)
		s.sum += s.shares[i]
	}
	s.Peak = max(s.Peak, ppmOf(s.sum, limit))
	if s.sum > limit {
		w.Fail("budget", "%s: enforced %d over the limit of %d by %d: %v", s.Name, s.sum, limit, s.sum-limit, s.shares)
	}
}

func ppmOf(part, whole allocator.Rate) int64 {
	if whole == 0 {
		return 0
	}
	return int64(float64(part) / float64(whole) * 1e6)
}

// checkLoans checks that no node uses more borrowed capacity than the lender has recorded as lent.
// It skips lenders that are down or in their start-up quarantine.
func (w *World) checkLoans(h *Host) {
	now := h.Reading()
	own := h.Ledger.Standing()
	for _, o := range w.Hosts {
		if o == h || !o.Up {
			continue
		}
		w.checkLoan(o, h, o.Ledger.Standing(), o.Reading(), now)
		w.checkLoan(h, o, own, now, o.Reading())
	}
}

func (w *World) checkLoan(lender, borrower *Host, s ledger.Standing, lenderNow, borrowerNow int64) {
	if s.Quarantine || s.Superseded {
		return
	}
	from, ok := borrower.idOf(lender)
	to, known := lender.idOf(borrower)
	if !ok || !known {
		return
	}
	for b, x := range borrower.Core.Budgets() {
		in := borrower.Ledger.Borrowed(borrowerNow, b, from)
		if in == 0 {
			continue
		}
		at := b
		if own := lender.Core.Budgets(); at >= len(own) || own[at].Name != x.Name {
			continue // the two nodes are in different config epochs
		}
		if out := lender.Ledger.Lent(lenderNow, at, to); in > out {
			w.Fail("cover", "%s uses %d of what %s lent of %s, but the lender counts %d", borrower.Name, in, lender.Name, x.Name, out)
		}
	}
}

// checkAgreement checks that nodes with the same view of the cluster compute the same target
// shares. A peer's row changes the tenants' curves at once, but the targets only in the turn that follows.
func (w *World) checkAgreement(h *Host, i int) {
	b := h.Budget(w.Budgets[i].Name)
	if b == nil || !b.Allocated() && h.received {
		return
	}
	e := h.Core.Epoch().ID
	view, target := sim.Hash(e.Hash+uint64(i)), sim.Hash(1)
	for _, c := range b.View.Ceilings {
		view.Add(uint64(c))
	}
	for _, position := range b.Returning {
		view.Add(uint64(position))
	}
	for _, d := range b.View.Demand {
		view.Add(uint64(d))
	}
	for _, p := range b.View.Pressures {
		for _, r := range p.Repeats {
			view.Add(uint64(p.Position))
			view.Add(uint64(r))
		}
	}
	for _, c := range b.Credits {
		view.Add(uint64(c))
	}
	view.Add(uint64(b.InTurn))
	hashCurves(&view, b)
	for _, t := range b.Target {
		target.Add(uint64(t))
	}
	if len(w.views) > 1<<14 {
		clear(w.views)
	}
	if before, ok := w.views[uint64(view)]; ok && before != uint64(target) {
		w.Fail("agreement", "%s has other targets of %s than a node with the same view", h.Name, b.Name)
	}
	w.views[uint64(view)] = uint64(target)
}

// hashCurves adds the tenants' demand curves to the hash of a view, because the targets of fair
// classes depend on them as well as on the ledger's view.
func hashCurves(view *sim.Hash, b *core.Budget) {
	for _, d := range b.Divisions {
		if d == nil {
			continue
		}
		for _, curve := range d.Curves {
			view.Add(uint64(len(curve)))
			for _, g := range curve {
				view.Add(uint64(g.Demand))
				view.Add(uint64(g.Weight))
			}
		}
	}
}

// windowMin tracks the minimum of a rate over the current and the previous time window.
type windowMin struct {
	since     int64
	cur, prev allocator.Rate
	full      bool // prev covers a whole window
	// ceiling is the highest rate that the node could use or lend at the last check, including
	// capacity taken over from dead nodes.
	ceiling allocator.Rate
}

// ResetStarvationCheck restarts the host's starvation check. Call it after the node's loop was
// delayed or its base share changed.
func (h *Host) ResetStarvationCheck() {
	for b := range h.floor {
		h.floor[b] = windowMin{since: h.w.Now, cur: math.MaxInt64}
	}
}

// checkStarvation checks that a node that has lent out its base share gets it back within one lease
// term of needing it.
func (w *World) checkStarvation(h *Host, i int) {
	l := &h.floor[i]
	b := h.Budget(w.Budgets[i].Name)
	s := h.Ledger.Standing()
	delegates := h.Proxy != nil // its share lacks the quota
	if b == nil || delegates || !h.Runs() || h.Slow > 0 || s.Quarantine || !s.Proved || s.Frozen || s.Superseded || h.Core.Epoch().ID != h.active || h.Core.Position() < 0 {
		*l = windowMin{since: w.Now, cur: math.MaxInt64}
		return
	}
	pos := h.Core.Position()
	x := min(b.Total[pos], b.View.Ceilings[pos])
	if p := h.Ledger.Parts(h.Reading(), b.Index); p != (ledger.Parts{}) {
		ceiling := p.Hard + p.Soft - p.GivenUp + p.Taken
		// The node has lost capacity that it had taken over from a dead peer. Restart the
		// starvation check, because the node cannot reach its share until the loans that it made
		// from that capacity have expired.
		if ceiling < l.ceiling {
			*l = windowMin{since: w.Now, cur: math.MaxInt64}
		}
		x = min(x, ceiling)
		l.ceiling = ceiling
	}
	if w.Now-l.since >= w.Setup.LeaseWait()+int64(w.Setup.Tick) {
		l.prev = l.cur
		l.cur = x
		l.since = w.Now
		l.full = true
	}
	if b.ShedTo() != 0 {
		x = min(x, b.ShedTarget(pos))
	}
	l.cur = min(l.cur, x)
	if keeps := min(l.prev, l.cur); l.full && w.Budgets[i].shares[h.ID] < keeps {
		w.Fail("starved", "%s enforces %d of %s, though for a term its target within its base was at least %d", h.Name, w.Budgets[i].shares[h.ID], b.Name, keeps)
	}
}

// trackStanding counts and logs changes of a node's ledger.Standing, such as leaving quarantine.
func (w *World) trackStanding(h *Host) {
	s := h.Ledger.Standing()
	was := h.standing
	h.standing = s
	if was.Quarantine && !s.Quarantine && h.Reading() < was.QuarantineEnd {
		w.Seen.Shortened++
	}
	if was.Quarantine && !s.Quarantine && !s.Proved {
		w.Seen.Unproved++
	}
	if was != s {
		h.Logf("proved %v, quarantine %v, recovering %v, acked %v, superseded %v", s.Proved, s.Quarantine, s.Recovering, s.Acked, s.Superseded)
	}
}

// Fail records a violation, unless there already is one.
func (w *World) Fail(checker, format string, args ...any) {
	if w.Violation == nil {
		w.Violation = &sim.Violation{Checker: checker, At: time.Duration(w.Now), Step: w.Events, Detail: fmt.Sprintf(format, args...)}
	}
}

// CheckAdmissions checks that, in every time window so far, each budget has admitted at most its
// limit times the window's length, plus the allowed burst.
func (w *World) CheckAdmissions() {
	for _, s := range w.Budgets {
		if s.bound == nil {
			continue
		}
		if r := s.bound.Report(); !r.OK() {
			w.Fail("window bound", "%s: %s", s.Name, r)
		}
	}
}

// checkTargetSum checks that the nodes' target shares add up to the sum of their usable capacities
// (ceilings). That holds as long as no class has a per-node cap.
func (w *World) checkTargetSum(h *Host, i int) {
	b := h.Budget(w.Budgets[i].Name)
	if b == nil {
		return
	}
	var ceilings, targets allocator.Rate
	for _, c := range b.View.Ceilings {
		ceilings += c
	}
	for _, t := range b.Total {
		targets += t
	}
	if targets != ceilings {
		w.Fail("exact", "%s has targets of %s that add up to %d, ceilings to %d", h.Name, b.Name, targets, ceilings)
	}
}
