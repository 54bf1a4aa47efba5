package httpserver

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// This file detects that the HTTP/1 client of a queued request has hung up. The watch in guarded.go does
// not suffice for that: it starts only when the body has been read, and it takes a second.
//
// A FIN is visible behind unread input. But if the body has filled the socket's buffer, the FIN is still
// at the client, behind the rest of the body. A closed socket replies to any data with a reset, so
// such a client is sent one more byte of the response.
//
// On systems other than Linux, a hang-up is noticed only after the body has been read. A request whose
// hang-up is noticed after its admission is still not forwarded. Its key limits are refunded, but its
// budgets stay charged.

// StatusClientLeft is the status that is logged if the client hung up before the response, as in nginx.
const StatusClientLeft = 499

const (
	// backlogBytes is the unread input from which the client may be unable to send more. It is half of
	// Linux's initial receive window.
	backlogBytes = 32 << 10
	// resetSlack is added to two round trips to get the time in which a reset is expected.
	resetSlack = 2 * time.Millisecond
)

// queuedContext is the context of a request while it is queued.
type queuedContext struct {
	context.Context
	cancel context.CancelFunc
	client *guarded
	probed atomic.Bool // probeBacklog has sent a byte; there are too few for each attempt
}

// WhileQueued returns a context that also ends when the client hangs up, whatever the state of the body.
// Its Err method examines the connection without blocking, so call it before each admission attempt.
// Call stop before responding.
func WhileQueued(request context.Context) (_ context.Context, stop func()) {
	client := http1Of(request)
	if client == nil {
		return request, func() {}
	}
	c := &queuedContext{client: client}
	c.Context, c.cancel = context.WithCancel(request)
	watched := make(chan struct{})
	timer := time.AfterFunc(probeAfter, func() {
		defer close(watched)
		c.watch()
	})
	return c, func() {
		c.cancel()
		if !timer.Stop() {
			<-watched // a later probe could write between two responses
		}
	}
}

func (c *queuedContext) Err() error {
	if c.Context.Err() == nil {
		if !c.probed.Load() && c.client.probeBacklog() {
			c.probed.Store(true)
		}
		c.check()
	}
	return c.Context.Err()
}

// watch frees the request's place in the queue before its turn.
func (c *queuedContext) watch() {
	tick := time.NewTicker(probeAfter)
	defer tick.Stop()
	for {
		c.check()
		select {
		case <-c.Done():
			return
		case <-tick.C:
		}
	}
}

func (c *queuedContext) check() {
	if c.client.wasReset() {
		c.cancel()
	}
}

// LeftQueue reports whether the client of a request that has waited is gone. If that is in doubt, it
// waits for two round trips.
func LeftQueue(request context.Context) bool {
	c := http1Of(request)
	if c == nil || request.Err() != nil {
		return request.Err() != nil
	}
	if inDoubt := c.hungUp() || c.probeBacklog(); !inDoubt {
		return false
	}
	if c.wasReset() {
		return true
	}
	time.Sleep(min(2*socket.RoundTrip(connOf(c).raw())+resetSlack, resetWait))
	return c.wasReset()
}

// wasReset probes a client that has sent a FIN, and reports whether its reset has arrived.
func (c *guarded) wasReset() bool {
	if !c.hungUp() {
		return false
	}
	if c.probe() != nil {
		return true
	}
	return c.probe() != nil // a client on the same machine has replied already
}

// probeBacklog sends a byte to a client whose FIN could not arrive, and reports whether it did.
func (c *guarded) probeBacklog() bool {
	if connOf(c) == nil || socket.Unread(connOf(c).raw()) < backlogBytes {
		return false
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.responding || c.sentEarly >= len(responsePrefix)-1 { // the last byte is for probe
		return false
	}
	_ = c.sendEarlyLocked() // after an error, wasReset is true
	return true
}
