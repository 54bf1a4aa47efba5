package schedule

import (
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

const (
	maxNodes   = 64
	maxBudgets = 5
	maxClasses = 3
)

// process is one running incarnation of a node: its ledger and its simulated I/O layer.
type process struct {
	l     *ledger.Ledger
	name  ledger.NodeID
	clock sim.Clock
	// paused stops the control loop, while the data plane keeps running.
	paused       bool
	leaving      bool
	digest       uint32 // allocation digest of the last cycle; set only during recovery
	written      uint64 // version of the state on disk
	startedUnder *ledger.Epoch
	// witnesses is the set of peers whose confirmations completed this process's restart.
	witnesses uint64

	demand    [maxBudgets]allocator.Rate
	planes    [maxBudgets]plane
	committed [maxBudgets]allocator.Rate // the rate used or lent from the node's own bases; see Ledger.Claim

	// refused caches the config epochs that the ledger has rejected since it adopted refusedBy.
	// Without the cache, offering them to the ledger again would be the most expensive part of
	// delivering a row.
	refusedBy *ledger.Epoch
	refused   [4]*ledger.Epoch
	refusals  uint8
}

// plane is the data plane of one budget. Between installations, its rate depends only on the
// process's clock.
type plane struct {
	steps []ledger.Step // the schedule of rates; the first step is in force
	rate  allocator.Rate
	// static is the fallback rate that the watchdog may enforce from the time staticFrom, by the
	// process's clock.
	static     allocator.Rate
	staticFrom int64
}

// place maps the world's budget number u to the budget's index in the process's adopted config
// epoch. It returns -1 if that epoch lacks the budget.
func (p *process) place(u int) int {
	return placeOf(p.l.Epoch(), budgetName(u))
}

// refuses reports whether the ledger has already rejected e under its current epoch.
func (p *process) refuses(e *ledger.Epoch) bool {
	return p.refusedBy == p.l.Epoch() && slices.Contains(p.refused[:], e)
}

func (p *process) noteRefusal(e *ledger.Epoch) {
	if cur := p.l.Epoch(); p.refusedBy != cur {
		p.refusedBy = cur
		p.refused = [4]*ledger.Epoch{}
		p.refusals = 0
	}
	p.refused[p.refusals%4] = e
	p.refusals++
}

// budgetOf returns the world's index of the budget at index b in epoch e. The world's budgets are
// named b0 to b4.
func budgetOf(e *ledger.Epoch, b int) int { return int(e.Budgets[b].Name[1] - '0') }

// follow copies the ledger's current rate schedules and committed base capacity into p, and updates
// the world's sums.
func (w *world) follow(p *process) {
	now := p.clock.At(w.t)
	for u := range w.budgets {
		pl := &p.planes[u]
		var rate, committed allocator.Rate
		pl.steps = pl.steps[:0]
		pl.static, pl.staticFrom = 0, 0
		if b := p.place(u); b >= 0 {
			pl.steps = p.l.Steps(now, b, pl.steps)
			pl.static, pl.staticFrom = p.l.Fallback(b)
			rate = pl.steps[0].Rate
			committed = p.l.Claim(now, b)
		}
		w.sum[u] += rate - pl.rate
		w.committed[u] += committed - p.committed[u]
		pl.rate = rate
		p.committed[u] = committed
	}
}

// advance lowers p's enforced rates for the steps of its rate schedules that have expired by p's
// clock.
func (w *world) advance(p *process) {
	now := p.clock.At(w.t)
	for u := range w.budgets {
		pl := &p.planes[u]
		for len(pl.steps) > 0 && now >= pl.steps[0].Until {
			pl.steps = slices.Delete(pl.steps, 0, 1)
			rate := pl.steps[0].Rate
			w.sum[u] += rate - pl.rate
			pl.rate = rate
			w.seen.Lapsed++
		}
	}
}

// takeOver simulates the watchdog of a stalled process. For each budget, it switches to the
// fallback share (the rate that needs no peer) if the required waiting time has passed.
func (w *world) takeOver(p *process) {
	now := p.clock.At(w.t)
	for u := range w.budgets {
		pl := &p.planes[u]
		if len(pl.steps) == 0 || now < pl.staticFrom {
			continue
		}
		w.sum[u] += pl.static - pl.rate
		if pl.static > pl.rate {
			w.seen.Fallback++
		}
		pl.rate = pl.static
		pl.steps = append(pl.steps[:0], ledger.Step{Until: math.MaxInt64, Rate: pl.static})
	}
}

// stop removes the process's rates from the world's sums.
func (w *world) stop(p *process) {
	for u := range w.budgets {
		w.sum[u] -= p.planes[u].rate
		w.committed[u] -= p.committed[u]
		p.planes[u].rate, p.committed[u] = 0, 0
		p.planes[u].steps = p.planes[u].steps[:0]
	}
}

// lending reports whether p has outstanding loans.
func (w *world) lending(p *process) bool {
	for b := range p.l.Budgets() {
		if _, until := p.l.Fallback(b); until > p.clock.At(w.t) {
			return true
		}
	}
	return false
}
