package bucket

import (
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// Allowance caps the units that a limiter admits in long windows, such as a day and a month, in
// addition to the rate limit. A request is charged to one [Purse] (a node-local balance) per
// window, and a control loop refills the purses. The zero value refuses all requests, and a nil
// Allowance refuses none. It is safe for concurrent use.
type Allowance struct{ windows atomic.Pointer[[]Window] }

// Window holds two consecutive allowance periods of the same length, such as today and tomorrow.
// Decisions automatically switch to the second period at the first period's Until time.
type Window [2]struct {
	Purse *Purse
	Until int64
}

// Set replaces the allowance's windows.
func (a *Allowance) Set(windows []Window) { a.windows.Store(&windows) }

// purse returns the balance of the period that contains now, or nil if both periods have ended.
func (w *Window) purse(now int64) (p *Purse, until int64) {
	for _, x := range w {
		if now < x.Until {
			return x.Purse, x.Until
		}
	}
	return nil, 0
}

// load returns the current windows. Before the first Set it returns one expired window, which
// refuses everything.
func (a *Allowance) load() []Window {
	if ws := a.windows.Load(); ws != nil {
		return *ws
	}
	return unsetWindows
}

var unsetWindows = make([]Window, 1) //nolint:gochecknoglobals // read only; a refusal must not allocate

// covers reports whether the balance of every window covers cost. If a balance is too low, the
// refusal is recorded in that purse (see [Purse.Denied]).
func (a *Allowance) covers(now, cost int64) bool { return a == nil || a.allCover(now, cost) }

func (a *Allowance) allCover(now, cost int64) bool {
	for _, w := range a.load() {
		if p, _ := w.purse(now); p == nil || !p.covers(cost) {
			return false
		}
	}
	return true
}

// take charges the balances of all windows, or none.
func (a *Allowance) take(now, cost int64) bool { return a == nil || a.takeAll(now, cost) }

func (a *Allowance) takeAll(now, cost int64) bool {
	ws := a.load()
	for i := range ws {
		if p, _ := ws[i].purse(now); p == nil || !p.Take(cost) {
			addToPurses(ws[:i], now, cost)
			return false
		}
	}
	return true
}

// add refunds units, or charges them without a check if they are negative.
func (a *Allowance) add(now, units int64) {
	if a != nil {
		addToPurses(a.load(), now, units)
	}
}

func addToPurses(ws []Window, now, units int64) {
	for i := range ws {
		if p, _ := ws[i].purse(now); p != nil {
			p.Add(units)
		}
	}
}

// Waive refunds units to the allowance only, not to the buckets. If the group has been replaced,
// its successor gets the refund.
func (g *Group) Waive(now, units int64) {
	for s := g.successor.Load(); s != nil; s = g.successor.Load() {
		g = s.next
	}
	g.allowance.add(now, units)
}

// refillTime is the approximate time that a node needs to obtain more of an allowance.
const refillTime = time.Second

// wait returns how long a request should wait for the allowance.
func (a *Allowance) wait(now, cost int64) (wait time.Duration) {
	if a == nil {
		return 0
	}
	for _, w := range a.load() {
		p, until := w.purse(now)
		wait = max(wait, p.wait(cost, time.Duration(until-now)))
	}
	return wait
}

// wait returns how long a request should wait until the purse may cover its cost. ends is the time
// until the purse's window ends. p may be nil.
func (p *Purse) wait(cost int64, ends time.Duration) time.Duration {
	if p == nil {
		return refillTime
	}
	switch left, w := p.Left(), p.whole.Load(); {
	case left >= cost:
		return 0
	case p.final.Load(), w != nil && w.Sure && left+w.Outside < cost:
		return ends
	}
	return refillTime
}

// Spent reports whether the allowance admits nothing more until a window ends.
func (a *Allowance) Spent(now int64) bool {
	if a == nil {
		return false
	}
	return slices.ContainsFunc(a.load(), func(w Window) bool {
		p, until := w.purse(now)
		return p != nil && p.final.Load() && p.wait(MaxCost, time.Duration(until-now)) > refillTime
	})
}

// Open reports whether the group's allowance has at least one unit left in every window.
func (g *Group) Open(now int64) bool { return g.allowance.wait(now, 1) == 0 }

// untimed is passed as the current time by callers that have no timestamp. It selects the allowance
// periods that were current at the last Set.
const untimed = math.MinInt64

// Purse is a node's local balance for one allowance window: the units that the node may spend
// without contacting its peers. It is safe for concurrent use.
type Purse struct {
	left               atomic.Int64 // negative if overdrawn
	denied, lastDenied atomic.Int64 // the sum of the refused costs, and the last of them
	final              atomic.Bool
	whole              atomic.Pointer[Whole]
}

// Left returns the balance in units. A negative balance is a debt.
func (p *Purse) Left() int64 { return p.left.Load() }

// Add adds units, which may be negative, to the balance.
func (p *Purse) Add(units int64) { p.left.Add(units) }

func (p *Purse) covers(cost int64) bool {
	if p.left.Load() >= cost {
		return true
	}
	p.denied.Add(cost)
	p.lastDenied.Store(cost)
	return false
}

// Take subtracts cost from the balance if the balance covers it.
func (p *Purse) Take(cost int64) bool {
	for p.covers(cost) {
		if left := p.left.Load(); left >= cost && p.left.CompareAndSwap(left, left-cost) {
			return true
		}
	}
	return false
}

// Trim lowers the balance to keep, and returns the units that it removed.
func (p *Purse) Trim(keep int64) (removed int64) {
	for {
		if left := p.left.Load(); left <= keep || p.left.CompareAndSwap(left, keep) {
			return max(left-keep, 0)
		}
	}
}

// Denied returns the units refused since the last call, and the last refused cost.
func (p *Purse) Denied() (units, last int64) { return p.denied.Swap(0), p.lastDenied.Load() }

// SetFinal marks the purse as receiving no further refills. Refused clients are then directed to
// wait for the next window.
func (p *Purse) SetFinal(final bool) { p.final.Store(final) }
