package keylimit

import (
	"context"
	"time"
)

// A wait for a key's owner can end without a response in two ways, which must not be confused.
//
// If the owner has had its time, it counts as failed, and this node decides alone. That time is set by the
// replication core, or by the operator as the timeout of a proxy ([WaitContext]).
//
// If the caller's context ends, the charge is refused. A client chooses its own deadline and can hang up at any
// time, so a local decision would let it pass the limit at every node.

// waitEnd is the reason why a wait for owners has ended.
type waitEnd uint8

const (
	responded waitEnd = iota
	ownerTimedOut
	callerLeft
)

// WaitContext sets the time from which the owners of one decision count as failed, however many waits
// follow each other. Pass a pointer to it directly to the [Counter].
type WaitContext struct {
	context.Context
	Until time.Time
}

// ownerTimeout returns how long an owner may take from now on, up to most.
func ownerTimeout(ctx context.Context, most time.Duration) time.Duration {
	if w, ok := ctx.(*WaitContext); ok {
		return min(most, time.Until(w.Until))
	}
	return most
}

// responseTimeDivisor reserves a third of the time until a deadline for sending the response.
const responseTimeDivisor = 3

// BeforeResponse returns the time at which a server must stop waiting in order to respond before ctx's
// deadline. It returns the zero time if there is no deadline.
func BeforeResponse(ctx context.Context) time.Time {
	deadline, ok := ctx.Deadline()
	if !ok {
		return time.Time{}
	}
	return deadline.Add(-time.Until(deadline) / responseTimeDivisor)
}

// probeWaitMax is long enough to fail over from a key's unresponsive owner to the replica.
const probeWaitMax = 300 * time.Millisecond

// probeWait returns how long a refused request waits for the checks of its other limits, which may
// require a longer Retry-After.
func probeWait(ctx context.Context) time.Duration {
	if by := BeforeResponse(ctx); !by.IsZero() {
		return min(probeWaitMax, time.Until(by))
	}
	return probeWaitMax
}
