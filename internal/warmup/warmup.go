// Package warmup is the room in which a reverse proxy's requests wait for a node's first share.
//
// The node opens the [Room] when it starts, and closes it for good a few seconds later at most.
// Those inside take turns to look for tokens. A Room is safe for concurrent use.
package warmup

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Seats is how many requests may wait, as many as Linux queues at a listener.
	Seats = 4096
	// A waiter rests for restLeast, and restEach more for each other one. So all together look
	// for tokens at most 50,000 times a second.
	restLeast = 5 * time.Millisecond
	restEach  = 20 * time.Microsecond
)

// Room is closed as the zero value, and as nil.
type Room struct {
	open atomic.Bool

	turn    sync.Mutex
	waiting int // guarded by turn
}

// Open lets requests wait.
func (r *Room) Open() { r.open.Store(true) }

// Close ends all waits.
func (r *Room) Close() { r.open.Store(false) }

// IsOpen is all that a request to a warm node asks.
func (r *Room) IsOpen() bool { return r != nil && r.open.Load() }

// Wait asks lacks until it says no, the room is closed or full, or ctx ends. Then it calls take.
// No other waiter comes between the last question and take, so tokens that were seen are still there.
func (r *Room) Wait(ctx context.Context, lacks func() bool, take func()) {
	r.turn.Lock()
	defer r.turn.Unlock()
	for r.IsOpen() && r.waiting < Seats && ctx.Err() == nil && lacks() {
		rest := restLeast + time.Duration(r.waiting)*restEach
		r.waiting++
		r.turn.Unlock()
		time.Sleep(rest)
		r.turn.Lock()
		r.waiting--
	}
	take()
}
