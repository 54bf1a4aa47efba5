package replication

import (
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
