package keylimit

import (
	"context"
	"time"
)

// responseTimeDivisor reserves a third of the time until a caller's deadline for sending the
// response back to the client.
const responseTimeDivisor = 3

// WaitContext ends all waits of one decision at the same time, however many follow each other. Unlike
// context.WithDeadline, it starts no timer. Pass a pointer to it directly to the [Counter].
type WaitContext struct {
	context.Context
	Until time.Time
}

// waitLeft returns how long a wait that begins now may last, up to most.
func waitLeft(ctx context.Context, most time.Duration) time.Duration {
	if w, ok := ctx.(*WaitContext); ok {
		most = min(most, time.Until(w.Until))
	}
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		most = min(most, left-left/responseTimeDivisor)
	}
	return most
}
