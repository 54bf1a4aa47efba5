package keylimit

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
)

// A caller that gets no response in time closes its connection, and sends the call to another node.
// Its first attempt must then not count. Checking the connection costs a system call, so frontends do
// it only when the counter reports that they are late. A proxy's check and a call from Envoy are not
// refunded, because a proxy that gives up usually admits the request. With gRPC, or on an HTTP/2
// connection whose reading is paused, the node can learn of a cancellation too late.

const (
	// lateAfter is the delay from which a caller may have given up. Run is never idle for that long.
	lateAfter = int64(3 * replication.IdleTick)
	// backlogFor is how long a process needs after a pause to read the requests that arrived during it.
	backlogFor = int64(2 * time.Second)
)

// noteTurn detects a pause of the process from the time between two turns.
func (c *Counter) noteTurn(now int64) {
	if now-c.turnedAt.Load() > lateAfter {
		c.backlogUntil.Store(now + backlogFor) // before turnedAt, which Late reads first
	}
	c.turnedAt.Store(now)
}

// Now returns the time of the counter's monotonic clock, in nanoseconds.
func (c *Counter) Now() int64 { return c.now() }

// Late reports whether the caller of a decision that began at the given time may have given up: the
// decision was slow, or the request may have waited in a socket while this process was paused.
func (c *Counter) Late(began int64) bool {
	now := c.now()
	return now-min(began, c.turnedAt.Load()) > lateAfter || now < c.backlogUntil.Load()
}
