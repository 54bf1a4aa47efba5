package bucket

import (
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// Allowance is enforce.Allowance: a request pays one purse of each window. nil refuses nothing.
type Allowance struct{ windows atomic.Pointer[[]Window] }

// Window is the present window of one length and the one that follows it.
type Window [2]struct {
	Purse *Purse
	Until int64
}

// Set puts windows in force. The caller must not change the slice afterwards.
func (a *Allowance) Set(windows []Window) { a.windows.Store(&windows) }

// purse returns nil after both windows have ended.
func (w *Window) purse(now int64) (p *Purse, until int64) {
	for _, x := range w {
		if now < x.Until {
			return x.Purse, x.Until
		}
	}
	return nil, 0
}

// load returns one ended window before the first Set.
func (a *Allowance) load() []Window {
	if ws := a.windows.Load(); ws != nil {
		return *ws
	}
	return unsetWindows
}

var unsetWindows = make([]Window, 1) //nolint:gochecknoglobals // read only; a refusal must not allocate

// covers reports whether all purses contain cost. A purse that does not records the request.
func (a *Allowance) covers(now, cost int64) bool { return a == nil || a.allCover(now, cost) }

func (a *Allowance) allCover(now, cost int64) bool {
	for _, w := range a.load() {
		if p, _ := w.purse(now); p == nil || !p.covers(cost) {
			return false
		}
	}
	return true
}

// take charges all purses or none.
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

// Waive returns units to the allowance alone. If the group has a successor, that gets them.
func (g *Group) Waive(now, units int64) {
	for s := g.successor.Load(); s != nil; s = g.successor.Load() {
		g = s.next
	}
	g.allowance.add(now, units)
}

// refillTime is about how long a node needs to get more of an allowance.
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

// wait is that for one window, which ends after some time. p may be nil.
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

// Open reports whether every purse of the group's allowance contains something.
func (g *Group) Open(now int64) bool { return g.allowance.wait(now, 1) == 0 }

// untimed stands for now in calls that are not told the time. It selects the windows that
// were present at the last Set.
const untimed = math.MinInt64

// Purse is the whole units of one window that a node may spend without asking anybody.
type Purse struct {
	left               atomic.Int64 // negative in debt
	denied, lastDenied atomic.Int64 // the sum of the refused costs, and the last of them
	final              atomic.Bool
	whole              atomic.Pointer[Whole]
}

// Left returns the content, which is negative in debt.
func (p *Purse) Left() int64 { return p.left.Load() }

// Add changes the content.
func (p *Purse) Add(units int64) { p.left.Add(units) }

func (p *Purse) covers(cost int64) bool {
	if p.left.Load() >= cost {
		return true
	}
	p.denied.Add(cost)
	p.lastDenied.Store(cost)
	return false
}

// Take removes cost if the purse contains that much.
func (p *Purse) Take(cost int64) bool {
	for p.covers(cost) {
		if left := p.left.Load(); left >= cost && p.left.CompareAndSwap(left, left-cost) {
			return true
		}
	}
	return false
}

// Trim removes the content above keep and returns it.
func (p *Purse) Trim(keep int64) (removed int64) {
	for {
		if left := p.left.Load(); left <= keep || p.left.CompareAndSwap(left, keep) {
			return max(left-keep, 0)
		}
	}
}

// Denied returns the units refused since the last call, and the last refused cost.
func (p *Purse) Denied() (units, last int64) { return p.denied.Swap(0), p.lastDenied.Load() }

// SetFinal says whether the purse will get nothing more, so that refused clients should
// wait for the next window.
func (p *Purse) SetFinal(final bool) { p.final.Store(final) }
