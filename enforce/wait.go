package enforce

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
)

// The first request of a queue tries again every FetchPoll while tokens from peers are expected. Later it sleeps
// for longer, but for at most pollMax, because the node's share can rise without notice.
const FetchPoll, pollMax = 5 * time.Millisecond, 100 * time.Millisecond

// Wait is one request's wait for tokens until a deadline, at every frontend and in the simulator. The zero value is
// a request that has just arrived. A frontend calls [Wait.Decide] at once, and then whenever it is the
// request's turn in the queue:
//
//  1. If it could wait, the request is decided with [Ticket.Waits] set, so that a refusal is not counted yet.
//  2. It begins to wait, and is registered. The node then fetches its tokens, and later requests leave them.
//  3. As the first of its queue, it also gets a bucket that is large enough for its cost.
//  4. If it cannot wait, or no longer, it is decided a last time without Waits. Only then does its
//     registration end, so that it is counted exactly once and keeps its precedence to the end.
//
// Waits differ only in who is let in. A caller that has asked to wait is refused early only if the whole budget
// cannot serve it in time (outlook.go). Any other waits only if it will probably be served (fetch.go).
//
// A Wait has one owner, and allocates only when it begins.
type Wait struct {
	// Explicit means that the caller has asked to wait. It must not change during the wait.
	Explicit bool
	// Resent means that the caller sends the request again if it gets no decision; see [Wait.StaysUndecided].
	Resent bool

	registrations []registration // by ticket; empty unless the request waits
	most          time.Duration
	began, tried  int64
	depth         queue.Depth // zero until the request's first turn
	retry         queue.AttemptResult
	last          bool // the next attempt is the last one
	forLoans      bool // the wait has begun while the node awaited the end of its loans
}

// registration is the Fetch of one ticket, with what is needed to count that ticket if its caller leaves.
type registration struct {
	Fetch
	limiter *Limiter
	request Request
}

// Mode has the fields of the same names in a [Ticket].
type Mode struct{ Waits, Queued bool }

// Apply sets the mode of the tickets' next decision.
func (m Mode) Apply(ts []Ticket) {
	for i := range ts {
		ts[i].Waits, ts[i].Queued = m.Waits, m.Queued
	}
}

// Step is what follows an attempt.
type Step uint8

// The steps.
const (
	Done    Step = iota // the outcome is final, and has been counted
	TryNow              // make the last attempt at once
	TrySoon             // make another attempt in the queue
)

// Decide makes the attempts that are due at now. most returns how long the caller can wait. It is
// called only for a request that is about to wait, so it may read a clock.
func (w *Wait) Decide(now int64, ts []Ticket, most func() time.Duration) (admitted, done bool) {
	mayWait := w.Explicit || w.Waiting()
	for i := range ts {
		if w.Explicit || w.Waiting() {
			ts[i].UseLatest()
		}
		mayWait = mayWait || ts[i].Limiter.MayFetch(ts[i].Request.Class)
	}
	if !mayWait {
		w.GiveUp()
	}
	step := TryNow
	for step == TryNow {
		w.Mode().Apply(ts)
		admitted = DecideAll(now, ts)
		step = w.Next(now, ts, most)
	}
	return admitted, step == Done
}

// Mode returns the mode of the next attempt. Mode and [Wait.Next] are the two halves of Decide, for a
// frontend that does more in an attempt than [DecideAll].
func (w *Wait) Mode() Mode { return Mode{Waits: !w.last, Queued: w.Waiting() || w.hasTurn()} }

// Next returns what follows the attempt whose outcome is in ts.
func (w *Wait) Next(now int64, ts []Ticket, most func() time.Duration) Step {
	switch {
	case !anyRefuses(ts):
		w.Served()
		return Done
	case w.last:
		w.End()
		return Done
	case w.register(now, ts, most):
		return TrySoon
	}
	w.GiveUp()
	return TryNow
}

// Renew replaces Next for a request that goes on waiting for the node's own rate after a fetch, and so
// has no last attempt. It reports whether the node fetches tokens for the request now.
func (w *Wait) Renew(now int64, ts []Ticket, most func() time.Duration) bool {
	if !anyRefuses(ts) || !w.register(now, ts, most) {
		w.End()
	}
	return w.Waiting()
}

// Follow begins the explicit wait of a request that joins a queue without an attempt, so as not to overtake it.
func (w *Wait) Follow(now int64, most time.Duration) { w.began, w.tried, w.most = now, now, most }

// Turn states that the request makes its next attempt as the first of a queue.
func (w *Wait) Turn(depth queue.Depth) { w.depth = depth }

// Behind returns the number of requests behind this one, as of its latest turn.
func (w *Wait) Behind() int { return w.depth.InLane - 1 }

func (w *Wait) hasTurn() bool { return w.depth.InLane > 0 }

// Retry tells the queue how to go on, after an attempt in the request's turn that was not the last.
func (w *Wait) Retry() queue.AttemptResult { return w.retry }

// register begins or continues the wait of a refused request, and reports whether it may.
func (w *Wait) register(now int64, ts []Ticket, most func() time.Duration) bool {
	if w.Explicit {
		return w.registerExplicit(now, ts, most)
	}
	w.tried = now
	if w.Waiting() {
		if outOfTime := w.Late() && !w.StaysUndecided(); outOfTime || !lacksOnlyTokens(ts) {
			return false
		}
	} else if !w.begin(now, ts, most) {
		return false
	}
	w.hold(now, ts)
	w.retry = queue.AttemptResult{Shared: true, Fair: onlyFairRefuse(ts), Stalled: w.stalled(), RetryAfter: FetchPoll}
	return true
}

func (w *Wait) begin(now int64, ts []Ticket, most func() time.Duration) bool {
	if !canFetch(ts, FetchWaitMax) { // spares a flood the call of most
		return false
	}
	longest := FetchWaitMax
	if w.forLoans = awaitsLoans(ts); w.forLoans {
		longest = LoanWaitMax
	}
	w.began, w.most = now, min(most(), longest)
	return canFetch(ts, w.most)
}

func (w *Wait) registerExplicit(now int64, ts []Ticket, most func() time.Duration) bool {
	if !w.hasTurn() {
		w.Follow(now, most())
	}
	w.tried = now
	o, waited := OutlookOf(now, ts), time.Duration(now-w.began)
	if !o.Allows(w.most - waited) {
		return false
	}
	if w.hasTurn() {
		w.retry = w.Lead(now, ts, o, waited)
		w.retry.Supplies = supplies(now, ts)
	}
	return true
}

// Lead continues the explicit wait of a request that was refused in its turn. Only such a request is registered,
// because those behind it may turn out to wait for another limit. It reports them as demand instead.
//
// Decide calls Lead. So does a frontend whose attempts include key limits, and which thus keeps the deadline itself.
func (w *Wait) Lead(now int64, ts []Ticket, o Outlook, waited time.Duration) queue.AttemptResult {
	w.hold(now, ts)
	rest := min(o.Expected, max(waited/4, FetchPoll), pollMax)
	// A request that claims capacity holds up its peers, and its tokens arrive all at once.
	if min(o.FetchWait, callWaitMax) > waited || slices.ContainsFunc(w.registrations, func(r registration) bool { return r.claim != nil }) {
		rest = min(rest, FetchPoll)
	}
	if o.Expected < rest+FetchPoll/2 { // after an attempt that is just too early, the queue's shortest sleep is too long
		rest = o.Expected
	}
	for i := range ts {
		// Requests that wait for their tenant's own limit add no demand to the limits that all tenants share.
		if t := &ts[i]; t.Refuses() && t.why.OfTenant() == o.OwnLimit {
			t.ReportWaiting(now, rest, w.depth.InLane, w.depth.InPool)
			t.keepPlace(now)
			if o.Cold {
				t.ReportWaitingCold(now)
			}
		}
	}
	return queue.AttemptResult{Shared: !o.OwnLimit, Fair: o.Fair, Stalled: w.stalled(), RetryAfter: rest}
}

// hold registers the refused tickets.
func (w *Wait) hold(now int64, ts []Ticket) {
	// While something else blocks the request, it must not keep tokens from others.
	if !lacksOnlyTokens(ts) {
		w.End()
		return
	}
	for i := range ts {
		if i == len(w.registrations) { // the number of tickets depends on the backend, which may change
			w.registrations = append(w.registrations, registration{Fetch: Fetch{explicit: w.Explicit}})
		}
		switch t, r := &ts[i], &w.registrations[i]; {
		case t.Refuses() && !t.Limiter.HoldsPeriod():
			t.BeginFetch(&r.Fetch, cmp.Or(w.most, FetchWaitMax))
			r.limiter, r.request = t.Limiter, t.Request
		case w.Explicit && r.claim == nil: // another budget may block it for much longer
			r.End()
		}
	}
	if w.hasTurn() {
		w.claim(now, ts)
	}
}

// claim makes the node obtain buckets for the request's large costs. It does so for one budget after the other, since two nodes
// could otherwise each hold a bucket that the other needs, and only once the request's small costs can be paid.
func (w *Wait) claim(now int64, ts []Ticket) {
	blocked := false
	for i := range ts {
		blocked = blocked || ts[i].Refuses() && !ts[i].large()
	}
	for i := range ts {
		switch t, r := &ts[i], &w.registrations[i]; {
		case blocked:
			r.releaseClaim()
		case t.Refuses():
			blocked = true
			r.placeClaim()
			if !t.why.OfTenant() {
				t.Limiter.buckets.At(now).Gather(t.Request.Class, t.Request.Cost)
			}
		}
	}
}

// stalled reports whether the node cannot obtain the bucket for one of the request's claims at present.
func (w *Wait) stalled() bool {
	return slices.ContainsFunc(w.registrations, func(r registration) bool { return r.claim != nil && r.waiters.Stalled(r.claim) })
}

// Waiting reports whether the request is registered.
func (w *Wait) Waiting() bool { return len(w.registrations) > 0 }

// Most returns how long the request may wait in all. It is valid once the wait has begun.
func (w *Wait) Most() time.Duration { return w.most }

// Late reports whether the request had no time left when it was last refused.
func (w *Wait) Late() bool { return w.tried-w.began >= int64(w.most) }

// StaysUndecided reports whether the request gets no last attempt when its time is up, and is not counted. A
// check's deadline is shorter than a loan, so its proxy has to continue the wait.
func (w *Wait) StaysUndecided() bool { return w.Resent && w.forLoans && !w.last }

// GiveUp makes the next attempt the last one. On arrival, it keeps the request from waiting.
func (w *Wait) GiveUp() { w.last = true }

// Abandon replaces the last attempt if the caller has left. It takes no tokens, but counts the request
// as demand. After an explicit wait, which need not be registered, its frontend does that.
func (w *Wait) Abandon() {
	for i := range w.registrations {
		if r := &w.registrations[i]; r.limiter != nil && !w.Explicit {
			t := Ticket{Limiter: r.limiter, Request: r.request}
			t.UseLatest()
			t.Offer(w.tried)
		}
	}
	w.End()
}

// Served is End for a request that was admitted.
func (w *Wait) Served() {
	for i := range w.registrations {
		if r := &w.registrations[i]; r.claim != nil {
			r.waiters.CountServedClaim(r.claim)
		}
	}
	w.End()
}

// End ends the request's registration, if there is one.
func (w *Wait) End() {
	for i := range w.registrations {
		w.registrations[i].End()
	}
	w.registrations = w.registrations[:0]
}

// Refuses reports whether the ticket is itself a reason why its request was refused.
func (t *Ticket) Refuses() bool { return !t.OK() && t.why != cause.Sibling }

// UseLatest points the ticket at the current limiter. A new config epoch may have retired the ticket's
// limiter while the request was waiting. If the class no longer exists, the retired limiter refuses, and
// the client's next request is matched against the new rules.
func (t *Ticket) UseLatest() {
	if limiter, class := t.Limiter.Latest(t.Request.Class); class >= 0 {
		t.Limiter, t.Request.Class = limiter, class
	}
}

// The next five functions share no predicate argument, which would move the tickets to the heap.

func anyRefuses(ts []Ticket) bool {
	for i := range ts {
		if ts[i].Refuses() {
			return true
		}
	}
	return false
}

func lacksOnlyTokens(ts []Ticket) bool {
	for i := range ts {
		if ts[i].Refuses() && !ts[i].LacksTokens() {
			return false
		}
	}
	return true
}

func onlyFairRefuse(ts []Ticket) bool {
	for i := range ts {
		if ts[i].Refuses() && !ts[i].Limiter.Fair(ts[i].Request.Class) {
			return false
		}
	}
	return true
}

func canFetch(ts []Ticket, most time.Duration) bool {
	for i := range ts {
		if ts[i].Refuses() && !ts[i].CanFetch(most) {
			return false
		}
	}
	return true
}

func awaitsLoans(ts []Ticket) bool {
	for i := range ts {
		if ts[i].Refuses() && ts[i].waiters().AwaitsLoans() {
			return true
		}
	}
	return false
}
