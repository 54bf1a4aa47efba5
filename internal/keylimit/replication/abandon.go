package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file is for callers that stop waiting before the key's owner counts as failed.

// Unanswered returns the refusal of a request for which the owner's response is missing.
func Unanswered() Verdict { return Verdict{Cause: wire.Unreachable, Retry: time.Second} }

// Abandon refuses a waiting request whose caller has left. Timeout could admit it, and callers that leave
// early would then spend tokens that the owner has not granted. What the owner grants later serves other
// requests, or is refunded.
func (c *Core) Abandon(now int64, id uint64, w *Waiter) {
	w.abandoned = true
	c.Timeout(now, id, w)
	w.abandoned = false
}

// AbandonCall is Abandon for a command. Unlike GiveUp, it never executes the command locally.
func (c *Core) AbandonCall(now int64, call *Call) {
	c.cluster.now = now
	if call.finished {
		return
	}
	if call.Op == wire.Take {
		c.commander.stats.TimedOut++
	}
	c.commander.abandon(call)
	call.finish(nil)
}

// LongestRoundTrip returns the round trip to the most distant node that responds, or 0 if there is none.
func (c *Core) LongestRoundTrip() time.Duration {
	var longest int64
	for _, p := range c.cluster.peers {
		if p != c.cluster.self && p.live && !p.silent {
			longest = max(longest, p.link.Distance())
		}
	}
	return time.Duration(longest)
}

// AbandonAll refuses all requests that are waiting, whether for tokens or for the result of a command.
func (c *Core) AbandonAll(now int64) {
	for _, rk := range slices.Clone(c.requester.active) {
		for _, w := range slices.Clone(rk.waiters) {
			c.Abandon(now, rk.id, w)
		}
	}
	for _, call := range slices.Clone(c.commander.calls) {
		if call.Op == wire.Take {
			c.AbandonCall(now, call)
		}
	}
}
