package engine

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/core"
	waitqueue "github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// firstPoll is when a request that waits by default is first decided again.
const firstPoll = 5 * time.Millisecond

// lane holds the waiting requests of one host that have the same budget, class, tenant and wait, in the
// order of their arrival. It replaces the frontends' queue, which needs goroutines.
type lane struct {
	host    *Host
	process *core.Core
	of      Request
	waiting []waiter
	units   int64 // of waiting

	supplies   []waitqueue.Supply // as of suppliedAt
	suppliedAt int64
	sweepAt    int64 // when all requests are next compared with the supplies
}

type waiter struct {
	sharedbucket.Attempt
	cost, arrived int64
	done          func(served bool, wait time.Duration)
}

func (h *Host) findLane(of Request) *lane {
	for _, l := range h.lanes {
		if l.of == of {
			return l
		}
	}
	return nil
}

func (h *Host) newLane(of Request) *lane {
	l := &lane{host: h, process: h.Core, of: of}
	h.lanes = append(h.lanes, l)
	if of.Explicit {
		l.pollAfter(0)
	} else {
		l.pollAfter(firstPoll)
	}
	return l
}

func (l *lane) pollAfter(d time.Duration) { l.host.w.At(l.host.w.Now+int64(d), Custom, l.poll) }

// join queues a request, unless it cannot be served in time.
func (l *lane) join(x waiter) {
	for i := range l.supplies {
		if l.suppliedAt+int64(l.supplies[i].Until(l.units+x.cost)) > x.arrived+int64(l.of.Wait) {
			x.GiveUp()
			admitted, _ := x.Try(l.host.Reading())
			l.host.finish(l.of, x, admitted)
			return
		}
	}
	l.waiting = append(l.waiting, x)
	l.units += x.cost
}

// poll decides the first requests again.
func (l *lane) poll() {
	h := l.host
	if h.Paused > 0 {
		l.pollAfter(firstPoll)
		return
	}
	for len(l.waiting) > 0 {
		x := l.waiting[0]
		admitted, next := false, waitqueue.AttemptResult{Done: true}
		if h.Up && h.Core == l.process {
			admitted, next = x.Retry(h.Reading(), l.depth())
		}
		if next.Done {
			l.waiting, l.units = l.waiting[1:], l.units-x.cost
			h.finish(l.of, x, admitted)
			continue
		}
		l.forecast(next.Supplies)
		if len(l.waiting) > 0 && l.waiting[0].Attempt == x.Attempt {
			l.pollAfter(max(next.RetryAfter, time.Millisecond))
			return
		}
	}
	h.lanes = slices.DeleteFunc(h.lanes, func(other *lane) bool { return other == l })
}

func (l *lane) depth() waitqueue.Depth {
	d := waitqueue.Depth{InLane: len(l.waiting)}
	for _, other := range l.host.lanes {
		if other.of.Budget == l.of.Budget && other.of.Class == l.of.Class {
			d.InPool += len(other.waiting)
		}
	}
	return d
}

// forecast refuses the requests that the supplies cannot serve in time.
func (l *lane) forecast(supplies []waitqueue.Supply) {
	now := l.host.w.Now
	l.supplies, l.suppliedAt = supplies, now
	if len(supplies) == 0 || now < l.sweepAt {
		return
	}
	all := l.waiting
	l.waiting, l.units = make([]waiter, 0, len(all)), 0
	for _, x := range all {
		l.join(x)
	}
	l.sweepAt = now + int64(len(l.waiting))*int64(waitqueue.SweepEach)
}
