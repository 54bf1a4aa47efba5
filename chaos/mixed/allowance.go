package mixed

import "github.com/subak-io/subak/internal/sim/engine"

// This file checks that a cluster lineage never admits more than an allowance (a total per period).
// The documented exception is when every copy of a spent count is lost. The checker therefore
// tracks the minimum count that each process, disk and witness record must hold. When a majority
// loses its state, or a new lineage begins, the checker lowers its own count to what the survivors
// must hold.

// count is the checker's record of the size and the spent units of each allowance in one cluster
// lineage.
type count struct {
	amount  [budgets]int64 // the largest allowance that was ever in force; 0 for none
	spent   [budgets]int64
	history [][budgets]int64 // the value of spent at each recent simulation step, oldest first
}

// knownSpend is a lower bound on the spent units of each allowance that a process, disk or witness
// record must have stored.
type knownSpend struct {
	lineage *lineageState
	spent   [budgets]int64
}

func greater(a, b [budgets]int64) [budgets]int64 {
	return [budgets]int64{max(a[api], b[api]), max(a[acme], b[acme])}
}

func lesser(a, b [budgets]int64) [budgets]int64 {
	return [budgets]int64{min(a[api], b[api]), min(a[acme], b[acme])}
}

// charge adds admitted units to the checker's count if budget b has an allowance, and reports a
// violation if the allowance is exceeded.
func (p *process) charge(b int, units int64) {
	w, t := p.w, p.lineage
	if t.amount[b] == 0 || units == 0 {
		return
	}
	w.effect.add(allowances, true)
	w.admitted[b] += units
	if t.spent[b] += units; t.spent[b] > t.amount[b] {
		w.Fail("allowance", "%s of %v admits unit %d of %d of %s", p.Name, t, t.spent[b], t.amount[b], p.Core.Budgets()[b].Name)
	}
}

// lag returns the time that a healthy network needs to inform all nodes that one node has reserved
// part of an allowance.
func (w *world) lag() int64 { return int64(w.plan.term) }

func (w *world) followCounts() {
	if w.plan.amounts == [budgets]int64{} {
		return
	}
	for _, t := range w.lineages {
		if t.history = append(t.history, t.spent); int64(len(t.history)-1) > w.lag()/beat {
			t.history = t.history[1:]
		}
	}
	for _, p := range w.running {
		if p.traffic.readyFrom == 0 {
			continue
		}
		if p.knownSpend.lineage != p.lineage {
			p.knownSpend, p.hadCounts = knownSpend{lineage: p.lineage}, p.lineage
		}
		if w.Now-w.disturbedAt > w.lag() {
			p.knownSpend.spent = p.lineage.history[0]
		}
		if p.Durable && !p.DiskFull {
			p.saved = p.knownSpend
		}
	}
	for _, t := range w.lineages {
		w.excuseLostCounts(t)
	}
}

// currentKnownSpend returns the knownSpend of the machine's process or, if no process runs, of its
// disk.
func (m *machine) currentKnownSpend() *knownSpend {
	if m.process != nil {
		return &m.process.knownSpend
	}
	return &m.saved
}

// excuseLostCounts handles the loss of state at a majority of lineage t's members. It lowers the
// checker's count of spent units to the highest count that a surviving member must hold.
func (w *world) excuseLostCounts(t *lineageState) {
	roster, lost := t.inForce().Nodes, 0
	var known [budgets]int64
	for _, m := range w.machines {
		switch knownSpend := m.currentKnownSpend(); {
		case !engine.InRoster(t.inForce(), m.Name):
		case knownSpend.lineage == t:
			known = greater(known, knownSpend.spent)
		case m.process == nil || m.hadCounts == t: // a new member does not count, because it had no state to lose
			lost++
		}
	}
	if known = lesser(known, t.spent); 2*lost > len(roster) && known != t.spent && t.served {
		w.logf("most of %v has lost its state: of %v spent, it must still count %v", t, t.spent, known)
		t.spent, t.history = known, append(t.history[:0], known)
		for _, m := range w.machines {
			for _, knownSpend := range []*knownSpend{m.currentKnownSpend(), &m.saved, &w.store.knownSpend} {
				if knownSpend.lineage == t {
					knownSpend.spent = lesser(knownSpend.spent, known)
				}
			}
		}
	}
}

// groupKnownSpend returns the minimum spent units that a new cluster lineage must inherit if p
// founds it together with the peers that have promised to join it.
func (p *process) groupKnownSpend() [budgets]int64 {
	known := greater(p.knownSpend.spent, p.w.store.knownSpend.spent)
	for q := range p.peers {
		if q.agent.Status(q.Reading()).Pledged && p.w.Now-p.link(q).clearFrom > 2*p.w.lag() {
			known = greater(known, q.knownSpend.spent)
		}
	}
	return known
}

// countExcess updates the coverage counters: whether the run exhausted an allowance, and whether a
// proxy overspent one. The total spent across several cluster lineages is checked in chaos/nodes,
// not here.
func (w *world) countExcess() {
	for b := range budgets {
		var amount int64
		for _, t := range w.lineages {
			amount = max(amount, t.amount[b])
		}
		switch all := w.admitted[b]; {
		case amount == 0 || amount >= ample || all > amount:
		case b == api && all+w.spentByProxy > amount:
			w.seen.ExcessByProxy = 1
		case all > amount*9/10:
			w.seen.AllowanceSpent = 1
		}
	}
}
