package mixed

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// lineageState is the checkers' record of one lineage (a cluster's history since its bootstrap).
type lineageState struct {
	number int
	root   uint64
	origin set // the feature by which the lineage was founded, if any
	// rival is true if this lineage is allowed to run at the same time as an earlier one. That is
	// the case if a group of nodes founded it without a witness, or if a founder wrongly concluded
	// that no cluster existed.
	rival  bool
	served bool // some process has been ready in this lineage

	epochs   map[ledger.EpochID]*epoch.Document // every epoch that some process has adopted
	greatest ledger.EpochID                     // the greatest epoch that was ever activated
	scaling  []ledger.EpochID                   // the epochs whose higher limits apply before an activation
	count
}

func (t *lineageState) String() string { return fmt.Sprintf("lineage %d", t.number) }

func (w *world) lineageOf(r *epoch.Record) *lineageState {
	for _, t := range w.lineages {
		if t.root == r.Epoch.Root {
			t.know(r.Epoch, r.Doc)
			return t
		}
	}
	t := &lineageState{number: len(w.lineages) + 1, root: r.Epoch.Root, epochs: map[ledger.EpochID]*epoch.Document{}}
	t.know(r.Epoch, r.Doc)
	t.activate(r.Epoch.ID)
	w.lineages = append(w.lineages, t)
	return t
}

func (t *lineageState) know(e *ledger.Epoch, doc *epoch.Document) {
	if _, ok := t.epochs[e.ID]; ok {
		return
	}
	t.epochs[e.ID] = doc
	if e.Scales {
		t.scaling = append(t.scaling, e.ID)
		t.allow(doc)
	}
}

func (t *lineageState) activate(id ledger.EpochID) {
	t.greatest = id
	t.allow(t.inForce())
}

// allow raises the bounds on spending to the allowances of doc.
func (t *lineageState) allow(doc *epoch.Document) {
	for b, budget := range doc.Budgets {
		if len(budget.Allowances) > 0 {
			t.amount[b] = max(t.amount[b], budget.Allowances[0].Amount)
		}
	}
}

// limit returns the bound on the shares of budget b: its limit in force, or a higher one that some node has
// adopted since (rule "own-fraction").
func (t *lineageState) limit(b int) allocator.Rate {
	limit := t.inForce().Budgets[b].Spec.Budget
	for _, id := range t.scaling {
		if budgets := t.epochs[id].Budgets; t.greatest.Less(id) && b < len(budgets) {
			limit = max(limit, budgets[b].Spec.Budget)
		}
	}
	return limit
}

func (t *lineageState) inForce() *epoch.Document { return t.epochs[t.greatest] }

// checkAfterTurn checks the sum of shares after each iteration of a core's control loop. Between
// iterations a share can only decrease.
func (w *world) checkAfterTurn(h *engine.Host) {
	p := w.machines[h.ID].process
	if p == nil || !p.Up {
		return
	}
	if active := p.Core.Active(); p.lineage.greatest.Less(active) {
		p.lineage.activate(active)
		w.logf("%s activates epoch %v of %v: %v", p.Name, active, p.lineage, p.lineage.inForce().Nodes)
		w.checkSum()
	}
	was := p.shares
	p.shares = [budgets]allocator.Rate{p.share(api), p.share(acme)}
	if p.shares == was {
		return
	}
	w.Hash.Add(uint64(p.shares[api]+p.shares[acme])<<8 | uint64(p.ID))
	if w.Log != nil {
		p.Logf("enforces %d, and %d for the tenant", p.shares[api]/allocator.Unit, p.shares[acme]/allocator.Unit)
	}
	w.checkSum()
}

// share returns the rate of budget b that the process enforces itself, excluding its proxy's quota.
func (p *process) share(b int) allocator.Rate {
	if !p.Up || !p.frontendsOpen || b >= len(p.Core.Budgets()) {
		return 0
	}
	return p.Core.Budgets()[b].Limiter.Schedule().Share(p.Reading(), nil)
}

// enforced returns the rate of a budget that the processes and proxies of a lineage may admit.
func (w *world) enforced(t *lineageState, b int) (sum allocator.Rate) {
	for _, p := range w.running {
		if p.lineage == t {
			sum += p.share(b)
		}
	}
	if b == api && w.plan.quotas {
		for _, m := range w.machines {
			sum += m.quota(t)
		}
	}
	return sum
}

// checkSum checks the shares of each cluster lineage against its limits, and the shares of all
// lineages together against the greatest of those limits. The second check skips lineages that are
// allowed to run beside an earlier one (lineageState.rival).
func (w *world) checkSum() {
	for b := range budgets {
		var total, greatest allocator.Rate
		for _, t := range w.lineages {
			inForce := t.inForce().Budgets
			if b >= len(inForce) {
				continue
			}
			sum, most := w.enforced(t, b), t.limit(b)
			if sum == 0 {
				continue
			}
			w.peak = max(w.peak, int64(sum*1_000_000/most))
			if sum > most {
				w.Fail("sum", "%v enforces %d of %s, whose limit is %d", t, sum, inForce[b].Name, most)
			}
			if t.rival && total > 0 {
				w.seen.RivalsRan = 1
				continue
			}
			if total, greatest = total+sum, max(greatest, most); total > greatest {
				w.peak = max(w.peak, int64(total*1_000_000/greatest))
				w.Fail("sum", "%v and an earlier one enforce %d of %s together, whose limit is %d", t, total, inForce[b].Name, greatest)
			}
		}
	}
}

// meetWithin returns how long two processes of different cluster lineages may both admit requests
// on a healthy network. Gossip takes up to 10 s to contact a seed, and the two lineages then need
// time to decide which of them stops.
func (w *world) meetWithin() int64 { return int64(10*time.Second + 2*w.plan.term) }

// checkLineages checks that two cluster lineages serve at the same time only while they are
// partitioned from each other. It skips stopping processes, which no longer accept requests.
func (w *world) checkLineages() {
	for i, p := range w.running {
		for _, q := range w.running[:i] {
			if p.lineage == q.lineage || p.stopping != nil || q.stopping != nil || p.share(api) == 0 || q.share(api) == 0 {
				continue
			}
			if from := w.inTouchFrom(p, q); w.Now-from > w.meetWithin() {
				w.Fail("one cluster", "%s of %v and %s of %v both enforce, and could have met since %v", p.Name, p.lineage, q.Name, q.lineage, time.Duration(from))
			}
		}
	}
}

// inTouchFrom returns the time since which gossip could have connected the two processes.
func (w *world) inTouchFrom(p, q *process) int64 {
	from, seed := p.link(q).clearFrom, w.founder.process
	switch {
	case !w.plan.oneSeed || seed == p || seed == q:
		return from
	case seed == nil || seed.stopping != nil:
		return w.Now
	}
	return max(from, p.link(seed).clearFrom, q.link(seed).clearFrom)
}
