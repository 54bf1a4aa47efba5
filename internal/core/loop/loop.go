// Package loop is the way to the one goroutine of a node that owns the core.
//
// A function that takes a [Turn] runs on that goroutine, and so may use the core and
// whatever else only such functions touch. Other goroutines get a turn through [Calls].
// Requests never do.
package loop

import (
	"context"
	"errors"
	"time"

	"github.com/subak-io/subak/internal/core"
)

// A Turn is what a part of the node may use while it runs on the loop. The loop can replace
// the core between two turns, so nobody keeps one.
type Turn struct {
	Now  int64 // lease clock
	Core *core.Core
	// Provisional says that the epoch in force is not known. The core then stands for the
	// file alone, and admits nothing.
	Provisional bool
}

// Automatic reports whether the members change the roster themselves.
func (t Turn) Automatic() bool { return !t.Provisional && t.Core.Document().Auto != nil }

// Fenced reports whether this node has lost its lease, and has not been heard since.
func (t Turn) Fenced() bool { return t.Automatic() && t.Core.Membership(t.Now).Fenced }

// Calls takes work to the loop. It has no buffer, so that work which was sent has begun.
type Calls chan func(Turn)

const (
	// callTimeout bounds how long a caller waits for the loop.
	callTimeout = 2 * time.Second
	// PollEvery is how often a caller that waits for the roster asks the loop.
	PollEvery = 50 * time.Millisecond
	// HandoverPoll is the same for what takes only a round trip or two.
	HandoverPoll = 10 * time.Millisecond
)

// ErrBusy says that the decision loop did not take a call in time. The call has no effect.
var ErrBusy = errors.New("the decision loop does not answer, and nothing was changed; try again, and look at /healthz")

// Do runs f on the loop, and reports whether it did. It waits at most patience for the loop to
// begin, and then until f has ended: what has begun takes effect, so false would be a lie.
func (c Calls) Do(f func(Turn)) bool {
	done := make(chan struct{})
	limit := time.NewTimer(callTimeout)
	defer limit.Stop()
	select {
	case c <- func(t Turn) { f(t); close(done) }:
	case <-limit.C:
		return false
	}
	<-done
	return true
}

// Is returns the loop's answer to a question, or false if there is none.
func (c Calls) Is(predicate func(Turn) bool) bool {
	yes, _ := Query(c, func(t Turn) (bool, error) { return predicate(t), nil })
	return yes
}

// Send waits for a busy loop until ctx ends, but not for f to finish.
func (c Calls) Send(ctx context.Context, f func(Turn)) {
	select {
	case c <- f:
	case <-ctx.Done():
	}
}

// Query runs f on the loop and returns what it returns, or ErrBusy.
func Query[T any](c Calls, f func(Turn) (T, error)) (T, error) {
	var v T
	var err error
	if !c.Do(func(t Turn) { v, err = f(t) }) {
		return v, ErrBusy
	}
	return v, err
}

// WallMillis is the wall clock as the core counts it.
func WallMillis() uint64 { return uint64(max(time.Now().UnixMilli()-core.WallOrigin, 1)) }
