package admit

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// FetchPoll is the time between the attempts of a request that waits for fetched tokens.
const FetchPoll = 5 * time.Millisecond

// Wait is one request's wait for tokens from peers. The zero value is a request that has just
// arrived. A frontend calls [Wait.Decide] at once, and then every [FetchPoll] until it is done:
//
//  1. If the class may fetch, the request is decided with [Ticket.Waits] set, so that a refusal is not
//     counted yet.
//  2. The request begins to wait if every ticket that was refused [Ticket.CanFetch]. It is then
//     registered, which makes the node fetch its tokens.
//  3. It goes on waiting while it lacks only tokens and has time left, even if its class becomes flooded.
//  4. If it cannot wait, or no longer, it is decided a last time without Waits. Only then does its
//     registration end, so that it is counted exactly once and keeps its precedence to the end.
//
// A Wait has one owner, and allocates only when it begins.
type Wait struct {
	// Offered is [Fetch.Offered], for a caller of [Wait.Renew].
	Offered bool

	registrations []registration // by ticket; empty unless the request waits
	most          time.Duration
	began, tried  int64
	fair          bool
	last          bool // the next attempt is the last one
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
	TrySoon             // make another attempt after FetchPoll
)

// Decide makes the attempts that are due at now. most returns how long the caller can wait. It is
// called only for a request that is about to wait, so it may read a clock.
func (w *Wait) Decide(now int64, ts []Ticket, most func() time.Duration) (admitted, done bool) {
	mayFetch := w.Waiting()
	for i := range ts {
		if w.Waiting() {
			ts[i].UseLatest()
		}
		mayFetch = mayFetch || ts[i].Limiter.MayFetch(ts[i].Request.Class)
	}
	if !mayFetch {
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
func (w *Wait) Mode() Mode { return Mode{Waits: !w.last, Queued: w.Waiting()} }

// Next returns what follows the attempt whose outcome is in ts.
func (w *Wait) Next(now int64, ts []Ticket, most func() time.Duration) Step {
	switch {
	case w.last || !anyRefuses(ts):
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

// register begins or continues the wait of a refused request, and reports whether it may.
func (w *Wait) register(now int64, ts []Ticket, most func() time.Duration) bool {
	w.tried = now
	if w.Waiting() {
		if w.Late() || !lacksOnlyTokens(ts) {
			return false
		}
	} else if !w.begin(now, ts, most) {
		return false
	}
	w.fair = true
	for i := range ts {
		if i == len(w.registrations) { // the number of tickets depends on the backend, which may change
			w.registrations = append(w.registrations, registration{Fetch: Fetch{Offered: w.Offered}})
		}
		if t, r := &ts[i], &w.registrations[i]; t.Refuses() {
			t.BeginFetch(&r.Fetch, w.most)
			r.limiter, r.request = t.Limiter, t.Request
			w.fair = w.fair && t.Limiter.Fair(t.Request.Class)
		}
	}
	return true
}

func (w *Wait) begin(now int64, ts []Ticket, most func() time.Duration) bool {
	if !canFetch(ts, FetchWaitMax) { // spares a flood the call of most
		return false
	}
	w.began, w.most = now, min(most(), FetchWaitMax)
	return w.most > 0 && canFetch(ts, w.most)
}

// Waiting reports whether the request is registered.
func (w *Wait) Waiting() bool { return len(w.registrations) > 0 }

// Most returns how long the request may wait in all. It is valid once the wait has begun.
func (w *Wait) Most() time.Duration { return w.most }

// Late reports whether the request had no time left when it was last refused.
func (w *Wait) Late() bool { return w.tried-w.began >= int64(w.most) }

// Fair reports whether only fair classes refused the waiting request's latest attempt.
func (w *Wait) Fair() bool { return w.fair }

// GiveUp makes the next attempt the last one. On arrival, it keeps the request from waiting.
func (w *Wait) GiveUp() { w.last = true }

// Abandon replaces the last attempt if the caller has left. It takes no tokens, but counts the request
// as demand.
func (w *Wait) Abandon() {
	for i := range w.registrations {
		if r := &w.registrations[i]; r.limiter != nil {
			t := Ticket{Limiter: r.limiter, Request: r.request}
			t.UseLatest()
			t.Offer(w.tried)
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

// The next three functions share no predicate argument, which would move the tickets to the heap.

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

func canFetch(ts []Ticket, most time.Duration) bool {
	for i := range ts {
		if ts[i].Refuses() && !ts[i].CanFetch(most) {
			return false
		}
	}
	return true
}
