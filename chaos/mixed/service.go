package mixed

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim/engine"
)

// checkReadiness checks that a process does not report ready for long while it admits no request.
func (p *process) checkReadiness() {
	w, t := p.w, &p.traffic
	if !p.ready() {
		t.readyFrom = 0
		return
	}
	if t.readyFrom == 0 {
		t.readyFrom = w.Now
		w.logf("%s is ready", p.Name)
	}
	p.diskLost = false
	p.yielded = false
	p.lineage.served = true
	if idle := time.Duration(w.Now - max(t.readyFrom, t.admittedAt[api])); idle > w.plan.removeAfter+w.plan.term && !p.spent(api) {
		w.Fail("readiness", "%s is ready, but has admitted nothing for %v\n%s", p.Name, idle, w)
	}
}

// spent reports whether the budget has an allowance that the run may have used up.
func (p *process) spent(b int) bool {
	a := p.Core.Budgets()[b].Doc.Allowances
	return len(a) > 0 && min(a[0].Amount, p.w.plan.amounts[b]) < ample
}

// serves reports whether the replicas are one cluster, in which all are ready, admit requests, and
// together enforce 95 % of each limit.
func (w *world) serves() bool {
	if len(w.running) != len(w.replicas) || !w.running[0].Up {
		return false
	}
	t := w.running[0].lineage
	for _, p := range w.running {
		if p.lineage != t || p.stopping != nil || p.traffic.readyFrom == 0 || p.Core.Active() != t.greatest {
			return false
		}
		for b := range p.Core.Budgets() {
			if w.Now-p.traffic.admittedAt[b] > int64(w.plan.term) && !p.spent(b) && !p.spent(api) {
				return false
			}
		}
	}
	for b, budget := range t.inForce().Budgets {
		if w.enforced(t, b) < budget.Spec.Budget/100*95 {
			return false
		}
	}
	return true
}

// returnsWithin returns the time allowed for service to return after the faults. It covers the
// slowest recovery: a failed attempt to remove the dead nodes, then the founding of a new cluster,
// and then the joins of the other nodes.
func (w *world) returnsWithin() time.Duration { return 3*w.plan.removeAfter + 12*w.plan.term }

// heal ends all faults, and checks that service returns in all cases in which the manual guarantees
// it.
func (w *world) heal() {
	w.endFaults()
	from, lostFrom := w.Now, int64(0)
	done := func() bool {
		w.reconcile()
		if w.plan.policy != refuse || !w.majorityLost() {
			lostFrom = w.Now
		}
		// Service cannot return without a majority, but keep running long enough for checkReadiness
		// to detect a node that wrongly reports ready.
		return w.serves() || time.Duration(w.Now-max(lostFrom, from)) > w.plan.removeAfter+2*w.plan.term
	}
	w.await(w.returnsWithin(), done)
	for attempt := 0; attempt < 2 && w.Violation == nil && !w.serves() && w.rescue(); attempt++ {
		from = w.Now
		w.await(w.returnsWithin(), func() bool { w.reconcile(); return w.serves() })
	}
	switch {
	case w.Violation != nil:
	case w.serves():
		w.logf("service has returned after %v", time.Duration(w.Now-from))
		w.seen.Served = 1
	default:
		w.Fail("service", "it has not returned %v after the last fault\n%s", time.Duration(w.Now-from), w)
	}
}

// rescue performs the operator's documented recovery procedure, and returns false if none applies.
func (w *world) rescue() bool {
	switch {
	case w.plan.policy == refuse && w.majorityLost():
		w.seen.NeededFirstStart = 1
		w.repeatFirstStart()
	case w.plan.policy == refuse && w.trialProvesNobody():
		w.seen.GapTrial = 1
		w.repeatFirstStart()
	case w.forget():
		w.seen.NeededForget = 1
	default:
		return false
	}
	return true
}

// majorityLost reports whether every running cluster lineage has lost its majority, as defined by
// halfLost.
func (w *world) majorityLost() bool {
	for _, t := range w.lineages {
		if slices.ContainsFunc(w.running, func(p *process) bool { return p.lineage == t }) && !w.halfLost(t) {
			return false
		}
	}
	return true
}

// halfLost reports whether at least half of the members of some roster of lineage t have stopped or
// lost their state. It considers the roster of the newest config epoch that a survivor has
// activated, and all later ones. Activations by nodes that have since died are ignored, because the
// survivors cannot see them.
func (w *world) halfLost(t *lineageState) bool {
	var from ledger.EpochID
	for _, p := range w.running {
		if p.lineage == t && from.Less(p.Core.Active()) {
			from = p.Core.Active()
		}
	}
	from = cmp.Or(from, t.greatest)
	for id, doc := range t.epochs {
		left := 0
		for _, p := range w.running {
			if p.lineage == t && !p.Ledger.Standing().Recovering && engine.InRoster(doc, p.Name) {
				left++
			}
		}
		if !id.Less(from) && 2*left <= len(doc.Nodes) {
			return true
		}
	}
	return false
}

// trialProvesNobody detects a known limitation. During a canary trial, the canary node and the
// other nodes cannot confirm each other's restarts. If every node is waiting for that confirmation,
// none can end the trial.
func (w *world) trialProvesNobody() bool {
	return slices.ContainsFunc(w.running, (*process).isCanary) &&
		!slices.ContainsFunc(w.running, func(p *process) bool { return p.Up && p.Ledger.Standing().Proved })
}

// String describes the running processes.
func (w *world) String() string {
	var b strings.Builder
	for _, p := range w.running {
		fmt.Fprintf(&b, "  %s: ", p.Name)
		if p.Up {
			fmt.Fprintf(&b, "%v, ready %v, share %d, epoch %v, active %v, nodes %v, %+v, %+v, allowances %+v", p.lineage, p.ready(), p.share(api)/allocator.Unit,
				p.Core.Epoch().ID, p.Core.Active(), p.Core.Document().Nodes, p.Ledger.Standing(), p.Core.Membership(p.Reading()), p.Core.Accounts().Allowances(p.Reading()))
		} else {
			b.WriteString("no epoch")
		}
		s := p.agent.Status(p.Reading())
		fmt.Fprintf(&b, "; leader %q, obstacle %v, pledged %v, yielded %v, disk unused %v, error %v", s.Leader, s.Obstacle, s.Pledged, s.Yielded, s.DiskUnused, s.Err)
		b.WriteByte('\n')
	}
	return b.String()
}
