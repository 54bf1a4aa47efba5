package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// This file has what a quota service needs to know about a class, in order to let a proxy decide for the node.

// NeedsNode reports whether a token of the class is not enough to admit a request, so that the node must
// see each one. That is so if tenants have limits or compete for their fair shares, and in shadow mode,
// which predicts each decision.
func (l *Limiter) NeedsNode(now int64, class int) bool {
	competing := l.Fair(class) && l.Overloaded(now, class)
	return l.shadow || competing || l.Tenants(class).HasLimits()
}

// Stocked reports whether the class has over half of its tokens, so that it does not need rate for a refill.
func (l *Limiter) Stocked(now int64, class int) bool {
	v := l.buckets.At(now)
	return v.Tokens(class) > v.Cap(class)/2 && v.Tokens(bucket.Budget) > v.Cap(bucket.Budget)/2
}

// KeepsBucket is [bucket.Group.KeepsBucket].
func (l *Limiter) KeepsBucket() bool { return l.buckets.KeepsBucket() }

// floodedMax bounds the time for which a proxy repeats a refusal. A flood then costs the node 20 refusals a
// second for each of the proxy's workers.
const floodedMax = 50 * time.Millisecond

// FloodedFor returns how long a proxy may refuse the other requests of a refused ticket's class without
// asking the node. That time is so short that the bucket does not overflow meanwhile.
//
// It returns 0 if the node might admit another request of the class: because the refusal has a cause other
// than a lack of tokens, because that request has another tenant, or because it may wait for tokens.
//
// onArrival is set if the ticket was refused without a wait.
func (t *Ticket) FloodedFor(onArrival bool) time.Duration {
	l, class := t.Limiter, t.Request.Class
	lacksTokens := t.why.Shortage() || t.why == cause.NoShare
	hasTenants := l.Tenants(class) != nil
	if !lacksTokens || hasTenants || t.othersMayWait(onArrival) {
		return 0
	}
	return min(l.buckets.Burst()/4, floodedMax)
}

// othersMayWait reports whether the next request of a refused ticket's class could wait for tokens from peers.
func (t *Ticket) othersMayWait(onArrival bool) bool {
	waitingHelps := t.LacksTokens() || t.why == cause.Repeat
	// A request that could have waited and did not has found the queue full. An early retry never waits, so
	// its refusal says nothing about the queue.
	queueIsFull := onArrival && !t.mark.Repeat()
	return waitingHelps && t.Limiter.MayFetch(t.Request.Class) && !queueIsFull
}
