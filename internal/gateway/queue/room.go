// Package queue is the room in which a reverse proxy's requests wait for their limits. It knows no
// limit: it only says whose turn it is to look, and who must go when the room is full.
//
// # Model
//
// Calls that pay the same limits stand in one line, first come first served, and only its head
// looks. A head that its own limit refuses, such as that of its key, sleeps until that limit has
// room, and holds up no other line. Heads that lack what they share take turns (turn.go), and the
// one whose turn it is keeps it until it is served. So small calls cannot starve a large one.
// A head that lacks only limits which are fair by themselves keeps no other tenant from looking.
//
// A call that cannot be admitted before its deadline, given the calls ahead of it, leaves at once (forecast.go).
//
// The room has a fixed number of places, and no tenant can keep another out (space.go). The bodies
// of its calls are under the proxy's bound on all that it keeps.
//
// # Concurrency
//
// A Room is safe for concurrent use. It starts no goroutine, and holds no lock during a look.
package queue

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A head rests for at least retryMin, and retryPerLane more for each other line. So all heads that
	// are refused look at most 20,000 times a second together.
	retryMin     = time.Millisecond
	retryPerLane = 50 * time.Microsecond
)

// Room has the waiting calls of a node. The zero value is empty and warm.
type Room struct {
	cold    atomic.Bool
	waiting atomic.Int64

	mu        sync.Mutex // guards what follows, and all lines and turns
	lanes     map[Line]*lane
	turns     map[Line]*turn
	short     map[uint64]int // by Line.Pool: the calls in lines that are short
	occupancy occupancy
}

// Line names the limits that a call pays.
type Line struct {
	// Pool stands for those that it shares with other tenants, and Keys for its key limits.
	Pool, Tenant, Keys uint64
	// Apart says that the pool is fair by itself, so that its tenants need not take turns.
	Apart bool
	// Large says that its limit sets tokens aside for it, so that smaller calls need not stand back.
	Large bool
}

// Call is a request that may wait.
type Call struct {
	Line
	// Class ranks it when the room is full: 0 is the highest.
	Class int
	// Cost is its weight among the tenants that take turns.
	Cost int64
	// Most is how long it may wait. The wait also ends when Stop is closed.
	Most time.Duration
	Stop <-chan struct{}
	// Needs is what it is certain to pay.
	Needs []Need
}

// Look is what a call has found.
type Look struct {
	// Done ends the wait: the call is admitted, or waiting cannot help.
	Done bool
	// Shared says that it lacks what other lines want too.
	Shared bool
	// Fair says that all it lacks is fair by itself, and may be keeping tokens for other tenants.
	Fair bool
	// Rest is the time until the next look.
	Rest time.Duration
	// Supplies bounds what its limits can admit. The room keeps the slice.
	Supplies []Supply
}

// Crowd is who waits when a call looks, itself included.
type Crowd struct {
	InLine int // calls in its line
	InPool int // those, and the calls of other lines that are short of its pool
}

// Ending is why a wait has ended.
type Ending uint8

// The endings.
const (
	Done       Ending = iota // a look has said so
	TimedOut                 // Call.Most has passed
	Full                     // there was no place, or another call had a better right to it
	Canceled                 // the context has ended
	Stopped                  // Call.Stop was closed
	Infeasible               // it could not have been admitted in time
)

// waiter is a call in the room. Room.mu guards all but Call, wake and deadline.
type waiter struct {
	Call
	wake         chan struct{}
	lane         *lane // nil once it has left
	inLane, held *list.Element
	deadline     time.Time
	shortfall    Shortfall // why it had to leave, if it is hopeless
}

// lane is the calls of one Line.
type lane struct {
	calls    list.List // of *waiter
	turn     *turn
	short    bool  // it counts in Room.short
	contends bool  // it waits for its turn, or has it
	tag      int64 // see turn
	forecast forecast
	sweepDue time.Time // the earliest time at which all its calls are checked again
}

func (l *lane) head() *waiter { return l.calls.Front().Value.(*waiter) }

func (w *waiter) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// SetCold says whether the node is still waiting for its first share.
func (r *Room) SetCold(cold bool) { r.cold.Store(cold) }

// Cold reports what SetCold was told last. r may be nil.
func (r *Room) Cold() bool { return r != nil && r.cold.Load() }

// Empty reports whether nobody waits. It takes no lock.
func (r *Room) Empty() bool { return r.waiting.Load() == 0 }

// Ahead reports whether a new call of a line must let others go first.
func (r *Room) Ahead(of Line) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.turns[of.turnKey()]
	return r.lanes[of] != nil || t != nil && t.holder != nil
}

// Wait calls look, in the caller's goroutine, whenever it is the call's turn.
// The shortfall goes with Hopeless.
func (r *Room) Wait(ctx context.Context, c Call, try func(Crowd) Look) (Ending, Shortfall) {
	w := &waiter{Call: c, wake: make(chan struct{}, 1), deadline: time.Now().Add(c.Most)}
	outcome := Full
	if r.enter(w) {
		outcome = r.stay(ctx, w, try)
	}
	if outcome == Full && w.shortfall.Wait > 0 { // it has left the room, so no lock is needed
		return Infeasible, w.shortfall
	}
	return outcome, Shortfall{}
}

// stay is the wait of a call that has entered. It returns Full if the room has removed the call.
func (r *Room) stay(ctx context.Context, w *waiter, try func(Crowd) Look) Ending {
	defer r.leave(w)
	late, rest := time.NewTimer(w.Most), time.NewTimer(w.Most)
	defer late.Stop()
	defer rest.Stop()
	for {
		select {
		case <-w.wake:
		case <-rest.C:
		case <-late.C:
			return TimedOut
		case <-ctx.Done():
			return Canceled
		case <-w.Stop:
			return Stopped
		}
		backlog, inside, may := r.mayTry(w)
		switch {
		case !inside:
			return Full
		case ctx.Err() != nil:
			return Canceled
		case !may:
			continue
		}
		found := try(backlog)
		if found.Done {
			return Done
		}
		rest.Reset(r.refused(w, found))
	}
}

func (r *Room) enter(w *waiter) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lanes == nil {
		r.lanes, r.turns, r.short, r.occupancy = map[Line]*lane{}, map[Line]*turn{}, map[uint64]int{}, occupancy{}
	}
	if l := r.lanes[w.Line]; l != nil && l.forecast.misses(w, l.forecast.needed, time.Now()) {
		return false
	}
	if r.waiting.Load() >= MaxWaiters {
		other := r.occupancy.victim(w)
		if other == nil {
			return false
		}
		r.removeLocked(other)
		other.signal()
	}
	l := r.lanes[w.Line]
	if l == nil {
		l = &lane{turn: r.joinTurnLocked(w.Line), forecast: forecast{needed: needs{}}}
		r.lanes[w.Line] = l
		w.signal()
	}
	w.lane, w.inLane = l, l.calls.PushBack(w)
	l.forecast.needed.add(w, 1)
	if l.short {
		r.short[w.Pool]++
	}
	r.occupancy.add(w)
	r.waiting.Add(1)
	return true
}

// mayTry reports whether it is a call's turn. A head that finds others contending joins them.
func (r *Room) mayTry(w *waiter) (c Crowd, inside, may bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := w.lane
	if l == nil || l.head() != w {
		return c, l != nil, false
	}
	if l.turn.holder != nil {
		r.contendLocked(l)
	}
	c = Crowd{InLine: l.calls.Len(), InPool: r.short[w.Pool]}
	if !l.short {
		c.InPool += c.InLine
	}
	return c, true, !l.contends || l.turn.holder == l
}

// refused notes what a head has found, and returns how long it rests.
func (r *Room) refused(w *waiter, found Look) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w.lane != nil {
		if again := r.forecastLocked(w.lane, found.Supplies); again > 0 {
			found.Rest = min(found.Rest, again)
		}
	}
	switch l := w.lane; {
	case l == nil: // it has lost its place, and has been roused
	case found.Shared && found.Fair && !w.Apart: // with the turn, it would hold up those whom the tokens are kept for
		r.withdrawLocked(l)
		r.setShortLocked(l, true)
	case found.Shared:
		r.contendLocked(l)
	default:
		r.withdrawLocked(l)
	}
	return max(found.Rest, retryMin+time.Duration(len(r.lanes))*retryPerLane)
}

func (r *Room) leave(w *waiter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w.lane != nil {
		r.removeLocked(w)
	}
}

// removeLocked takes a call out, wherever it stands, and lets the next one begin.
func (r *Room) removeLocked(w *waiter) {
	l, wasHead := w.lane, w.lane.head() == w
	if l.calls.Len() == 1 {
		r.withdrawLocked(l)
		delete(r.lanes, w.Line)
		r.leaveTurnLocked(w.Line)
	} else if l.short {
		r.short[w.Pool]--
	}
	l.calls.Remove(w.inLane)
	l.forecast.needed.add(w, -1)
	w.lane = nil
	r.occupancy.remove(w)
	r.waiting.Add(-1)
	switch {
	case !wasHead || l.calls.Len() == 0:
	case l.turn.holder == l:
		l.turn.enqueue(l)
		l.turn.pass()
	default:
		l.head().signal()
	}
}
