package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxDeferred bounds the asks that are put off. Further ones are counted at once.
const maxDeferred = 1 << 12

// deferredRequest is from a node that is not live here, mostly one that has just woken from a pause. It would
// be counted but get no answer, and the key would pay again. So it waits for that node's next hello.
type deferredRequest struct {
	pendingRequest
	restarts int
}

// deferRequest reports whether an ask has to wait, and keeps it if so.
func (c *Core) deferRequest(from *peer, a *wire.TokenRequest) bool {
	if from.live || len(c.deferred) >= maxDeferred {
		return false
	}
	c.deferred = append(c.deferred, deferredRequest{pendingRequest{from: from, arrived: c.cluster.now, TokenRequest: *a}, from.restarts})
	return true
}

// processDeferred takes the asks whose senders are live, or have had the time.
func (c *Core) processDeferred() {
	cl := c.cluster
	c.deferred = slices.DeleteFunc(c.deferred, func(e deferredRequest) bool {
		switch {
		case e.restarts != e.from.restarts: // a later life would take the answer for one of its own
		case e.from.live || cl.now-e.arrived > cl.heartbeat()*deadHeartbeats:
			c.owner.handleRequest(e.from, &e.TokenRequest)
		default:
			return false
		}
		return true
	})
}
