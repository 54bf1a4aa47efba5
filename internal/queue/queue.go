// Package queue is the wait queue ([Queue]) in which a frontend's requests wait for their
// limits. It contains no limit logic. It only decides which call may attempt admission next, and
// which call is evicted when the queue is full.
//
// # Model
//
// Calls that are charged to the same limits form one FIFO lane, identified by a [LaneKey], and only
// the lane's first call (its head) attempts admission. A head that is refused by a limit of its
// own, such as its key's, sleeps until that limit has capacity, and delays no other lane. Heads
// that are refused by a shared limit take turns (turn.go), and a head keeps its turn until it is
// admitted, so small calls cannot starve a large one. A head that is refused only by limits that
// already enforce fairness does not block other tenants' attempts, and one whose cost cannot be paid
// at present lets its lane pass.
//
// A call that cannot be admitted before its deadline, given the calls ahead of it, is refused
// immediately (forecast.go).
//
// The queue holds at most [MaxWaiters] calls, and no tenant can lock another out (occupancy.go).
// The bodies of queued calls count towards the proxy's overall buffer limit.
//
// # Concurrency
//
// A Queue is safe for concurrent use. It starts no goroutine, and holds no lock during an admission
// attempt.
package queue

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The call at the head of each FIFO queue (lane) waits at least retryMin between attempts, plus
	// retryPerLane times the number of lanes. So all lanes together make at most 20,000 refused
	// attempts per second.
	retryMin     = time.Millisecond
	retryPerLane = 50 * time.Microsecond
)

// Queue is the wait queue of a node. The zero value is an empty queue, for which Cold reports
// false.
type Queue struct {
	// Unbounded lifts MaxWaiters, for callers that limit their own number. Set it before the first call.
	Unbounded bool

	cold    atomic.Bool
	waiting atomic.Int64

	mu         sync.Mutex // guards the fields below, and all lanes and turns
	lanes      map[LaneKey]*lane
	turns      map[LaneKey]*turn
	short      map[uint64]int // by LaneKey.Pool: the number of calls in lanes that wait for the pool's shared limits
	occupancy  occupancy
	contending int // the lanes that hold or await a turn
}

// LaneKey identifies a FIFO lane by the limits that its calls are charged to.
type LaneKey struct {
	// Pool identifies the limits that the call shares with other tenants, and Keys identifies its
	// key limits.
	Pool, Tenant, Keys uint64
	// PoolIsFair means that the limits identified by Pool already enforce fairness among tenants,
	// so the queue need not make tenants take turns.
	PoolIsFair bool
	// Large means that smaller calls need not queue behind the call: it is so expensive that the limit
	// sets tokens aside for it over time, or it is stalled (see [AttemptResult]).
	Large bool
}

// Call is a request that may wait.
type Call struct {
	LaneKey
	// Class is the call's priority for eviction from a full queue: 0 is the highest.
	Class int
	// Cost is the call's size for fair queueing among tenants.
	Cost int64
	// Most is the maximum time that the call may wait. The wait also ends when Stop is closed.
	Most time.Duration
	Stop <-chan struct{}
	// Needs lists the minimum units that each limit will charge for the call.
	Needs []Need
}

// AttemptResult is the result of one admission attempt.
type AttemptResult struct {
	// Done ends the wait: the call is admitted, or waiting cannot help.
	Done bool
	// Shared means that the call was refused by a limit that other lanes also use.
	Shared bool
	// Fair means that all limits that refused the call enforce fairness themselves, and may be
	// reserving tokens for other tenants.
	Fair bool
	// Stalled means that the limit cannot admit a call of this cost at present, however long the others
	// leave it the tokens. The call moves to the lane of large calls, so that those behind it can pass. After
	// an attempt without Stalled, it returns to the head of its own lane.
	Stalled bool
	// RetryAfter is the delay until the next attempt.
	RetryAfter time.Duration
	// Supplies holds upper bounds on the future admissions of the call's limits. The queue keeps
	// the slice.
	Supplies []Supply
}

// Depth counts the waiting calls at the time of an admission attempt, including the call that makes
// the attempt.
type Depth struct {
	InLane int // calls in the same lane
	InPool int // InLane, plus the calls of other lanes that wait for the same pool of shared limits
}

// EndReason is the reason why a wait ended.
type EndReason uint8

// The reasons why a wait ends.
const (
	Done       EndReason = iota // an attempt returned AttemptResult.Done
	TimedOut                    // Call.Most has passed
	Full                        // the queue was full, or the call was evicted for another call
	Canceled                    // the context has ended
	Stopped                     // Call.Stop was closed
	Infeasible                  // the call could not have been admitted before its deadline
)

// waiter is a queued call. Queue.mu guards all fields except wake, deadline and those of Call other than Large.
type waiter struct {
	Call
	stalled      bool // Large is set only because of AttemptResult.Stalled
	wake         chan struct{}
	lane         *lane // nil once the call has left the queue
	inLane, held *list.Element
	deadline     time.Time
	shortfall    Shortfall // set if the call was removed as Infeasible
}

// lane is the FIFO queue of the calls that have the same LaneKey.
type lane struct {
	calls    list.List // of *waiter
	turn     *turn
	short    bool  // the lane's calls are counted in Queue.short
	contends bool  // the lane is waiting for its turn, or holds it
	tag      int64 // finish tag for fair queueing among lanes; see the type turn
	forecast forecast
	sweepDue time.Time // the earliest time at which the lane's calls are checked against their deadlines again
}

func (l *lane) head() *waiter { return l.calls.Front().Value.(*waiter) }

func (w *waiter) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// SetCold records whether the node has just started and has not yet received any capacity to admit
// requests with.
func (q *Queue) SetCold(cold bool) { q.cold.Store(cold) }

// Cold reports whether the node is still waiting for its first share, as last set by SetCold. q may
// be nil.
func (q *Queue) Cold() bool { return q != nil && q.cold.Load() }

// Empty reports whether nobody waits. It takes no lock.
func (q *Queue) Empty() bool { return q.waiting.Load() == 0 }

// Ahead reports whether a new call in the given lane must queue behind waiting calls.
func (q *Queue) Ahead(of LaneKey) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := q.turns[of.turnKey()]
	return q.lanes[of] != nil || t != nil && t.holder != nil
}

// HasLane reports whether calls wait in the given lane.
func (q *Queue) HasLane(of LaneKey) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lanes[of] != nil
}

// Wait queues a call, and runs try in the caller's goroutine whenever the call may attempt
// admission. The Shortfall is set only if the result is Infeasible.
func (q *Queue) Wait(ctx context.Context, c Call, try func(Depth) AttemptResult) (EndReason, Shortfall) {
	w := &waiter{Call: c, wake: make(chan struct{}, 1), deadline: time.Now().Add(c.Most)}
	outcome := Full
	if q.enter(w) {
		outcome = q.stay(ctx, w, try)
	}
	if outcome == Full && w.shortfall.Wait > 0 { // the call has left the queue, so no lock is needed
		return Infeasible, w.shortfall
	}
	return outcome, Shortfall{}
}

// stay runs the wait loop of a queued call. It returns Full if the queue has removed the call.
func (q *Queue) stay(ctx context.Context, w *waiter, try func(Depth) AttemptResult) EndReason {
	defer q.leave(w)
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
		backlog, inside, may := q.mayTry(w)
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
		rest.Reset(q.refused(w, found))
	}
}

func (q *Queue) enter(w *waiter) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lanes == nil {
		q.lanes = map[LaneKey]*lane{}
		q.turns = map[LaneKey]*turn{}
		q.short = map[uint64]int{}
		q.occupancy = occupancy{}
	}
	if l := q.lanes[w.LaneKey]; l != nil && l.forecast.misses(w, l.forecast.needed, time.Now()) {
		return false
	}
	if q.waiting.Load() >= MaxWaiters && !q.Unbounded {
		other := q.occupancy.victim(w)
		if other == nil {
			return false
		}
		q.removeLocked(other)
		other.signal()
	}
	q.addLocked(w)
	return true
}

// addLocked adds a call to the end of its lane.
func (q *Queue) addLocked(w *waiter) {
	l := q.lanes[w.LaneKey]
	if l == nil {
		l = &lane{turn: q.joinTurnLocked(w.LaneKey), forecast: forecast{needed: needs{}}}
		q.lanes[w.LaneKey] = l
		w.signal()
	}
	w.lane, w.inLane = l, l.calls.PushBack(w)
	l.forecast.needed.add(w, 1)
	if l.short {
		q.short[w.Pool]++
	}
	q.occupancy.add(w)
	q.waiting.Add(1)
}

// setStalledLocked moves a call to the lane of large calls, or back; see [AttemptResult].
func (q *Queue) setStalledLocked(w *waiter, stalled bool) {
	if stalled == w.stalled || w.Large && !w.stalled {
		return
	}
	q.removeLocked(w)
	w.stalled, w.Large = stalled, stalled
	q.addLocked(w)
	if !stalled {
		w.lane.calls.MoveToFront(w.inLane)
	}
}

// mayTry reports whether a call may attempt admission now. Lanes that share a limit take turns; if
// another lane has the turn, mayTry queues the call's lane for it.
func (q *Queue) mayTry(w *waiter) (c Depth, inside, may bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := w.lane
	if l == nil || l.head() != w {
		return c, l != nil, false
	}
	if l.turn.holder != nil {
		q.contendLocked(l)
	}
	c = Depth{InLane: l.calls.Len(), InPool: q.short[w.Pool]}
	if !l.short {
		c.InPool += c.InLane
	}
	return c, true, !l.contends || l.turn.holder == l
}

// refused records the refused attempt of a lane's first call, and returns the delay until its next
// attempt.
func (q *Queue) refused(w *waiter, found AttemptResult) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.lane != nil {
		q.setStalledLocked(w, found.Stalled)
		if again := q.forecastLocked(w.lane, found.Supplies); again > 0 {
			found.RetryAfter = min(found.RetryAfter, again)
		}
	}
	switch l := w.lane; {
	case l == nil: // the call was removed from the queue, and has been signalled
	// Let another lane try next. The limit refused this call in order to keep its tokens for other
	// tenants, and their calls cannot attempt admission while this lane has the turn.
	case found.Shared && found.Fair && !w.PoolIsFair:
		q.withdrawLocked(l)
		q.setShortLocked(l, true)
	case found.Shared:
		q.contendLocked(l)
	default:
		q.withdrawLocked(l)
	}
	polling := len(q.lanes) - max(q.contending-len(q.turns), 0) // a lane that awaits its turn makes no attempt
	return max(found.RetryAfter, retryMin+time.Duration(polling)*retryPerLane)
}

func (q *Queue) leave(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.lane != nil {
		q.removeLocked(w)
	}
}

// removeLocked removes a call from any position in its lane. If it was the first, the lane's next
// call takes over.
func (q *Queue) removeLocked(w *waiter) {
	l, wasHead := w.lane, w.lane.head() == w
	if l.calls.Len() == 1 {
		q.withdrawLocked(l)
		delete(q.lanes, w.LaneKey)
		q.leaveTurnLocked(w.LaneKey)
	} else if l.short {
		q.short[w.Pool]--
	}
	l.calls.Remove(w.inLane)
	l.forecast.needed.add(w, -1)
	w.lane = nil
	q.occupancy.remove(w)
	q.waiting.Add(-1)
	switch {
	case !wasHead || l.calls.Len() == 0:
	case l.turn.holder == l:
		l.turn.enqueue(l)
		l.turn.pass()
	default:
		l.head().signal()
	}
}
