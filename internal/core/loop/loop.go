// Package loop lets any goroutine run a function on the control loop, the one goroutine of a node
// that owns the core. Package node runs that loop.
//
// A function that takes a [Turn] runs on the loop, and so may use the core and any other state that
// only such functions access. Other goroutines submit functions through [Calls]. The request path
// never does.
package loop

import (
	"context"
	"errors"
	"time"

	"github.com/subak-io/subak/internal/core"
)

// A Turn gives a function access to the core while it runs on the control loop. Do not retain it,
// because the loop can replace the core between two calls.
type Turn struct {
	Now  int64 // lease clock
	Core *core.Core
	// Provisional means that the config epoch in force is unknown. The core then represents only
	// the local configuration file, and admits nothing.
	Provisional bool
}

// Automatic reports whether the cluster uses automatic membership.
func (t Turn) Automatic() bool { return !t.Provisional && t.Core.Document().Auto != nil }

// Fenced reports whether this node's membership lease has expired and its peers have not confirmed
// it since.
func (t Turn) Fenced() bool { return t.Automatic() && t.Core.Membership(t.Now).Fenced }

// Calls submits functions to the control loop. The channel is unbuffered, so a completed send means
// that the function has started.
type Calls chan func(Turn)

const (
	// callTimeout is how long a caller waits for the loop to accept a function.
	callTimeout = 2 * time.Second
	// PollEvery is the polling interval of a caller that waits for a roster change.
	PollEvery = 50 * time.Millisecond
	// HandoverPoll is the polling interval for operations that take only a round trip or two.
	HandoverPoll = 10 * time.Millisecond
)

// ErrBusy means that the control loop did not accept a call in time. The call has no effect.
var ErrBusy = errors.New("the decision loop does not answer, and nothing was changed; try again, and look at /healthz")

// Do runs f on the loop, and reports whether it ran. It waits at most callTimeout for f to start,
// and then waits until f returns. So false always means that f had no effect.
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

// Is evaluates predicate on the loop. It returns false if the loop does not accept the call in
// time.
func (c Calls) Is(predicate func(Turn) bool) bool {
	yes, _ := Query(c, func(t Turn) (bool, error) { return predicate(t), nil })
	return yes
}

// Send submits f to the loop, waiting until the loop accepts it or ctx ends. It does not wait for f
// to finish.
func (c Calls) Send(ctx context.Context, f func(Turn)) {
	select {
	case c <- f:
	case <-ctx.Done():
	}
}

// Query runs f on the loop and returns its results, or ErrBusy.
func Query[T any](c Calls, f func(Turn) (T, error)) (T, error) {
	var v T
	var err error
	if !c.Do(func(t Turn) { v, err = f(t) }) {
		return v, ErrBusy
	}
	return v, err
}

// WallMillis returns the wall clock in milliseconds since [core.WallOrigin].
func WallMillis() uint64 { return uint64(max(time.Now().UnixMilli()-core.WallOrigin, 1)) }
