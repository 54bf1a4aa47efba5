package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxDeferred bounds the number of deferred token requests. Further requests are processed
// immediately.
const maxDeferred = 1 << 12

// deferredRequest is a token request or command from a peer that this node considers dead, typically one that
// has just resumed from a pause. Processing the request at once would charge the key, but no
// response is sent to a dead peer, so the retry would charge the key again. The request is
// therefore held until the peer's next heartbeat marks it live.
//
// A request that would be forwarded back to its sender is held until the next tick. One of the two nodes has an outdated
// view, and the request would otherwise pass between them at full speed until a hello arrives.
type deferredRequest struct {
	pendingRequest
	restarts int
}

// deferRequest stores a request that must be held, and reports whether it did.
func (d *dispatcher) deferRequest(request pendingRequest) bool {
	from := request.from
	if from.live && !d.returnsToSender(&request) || len(d.deferred) >= maxDeferred {
		return false
	}
	d.deferred = append(d.deferred, deferredRequest{request, from.restarts})
	return true
}

// deferTokenRequest is deferRequest for the request that has just been read. It copies none of the usual ones.
func (d *dispatcher) deferTokenRequest(from *peer) bool {
	mayBeHeld := !from.live || d.request.Forwarded
	return mayBeHeld && d.deferRequest(pendingRequest{from: from, arrived: d.core.cluster.now, TokenRequest: d.request})
}

func (d *dispatcher) returnsToSender(r *pendingRequest) bool {
	o := d.core.owner
	if m := r.command; m != nil {
		return m.Forwarded && m.Op == wire.Take && o.placementOf(m.Key)[0] == r.from && o.leavesToOwner(m.Key)
	}
	return r.Forwarded && o.nextHop(r.from, &r.TokenRequest) == r.from
}

// processDeferred processes the deferred requests whose senders have become live, or that have
// waited long enough.
func (d *dispatcher) processDeferred() {
	cl := d.core.cluster
	d.deferred = slices.DeleteFunc(d.deferred, func(e deferredRequest) bool {
		switch {
		case e.restarts != e.from.restarts: // drop it: the restarted sender would mistake the response for one to its own request
		case e.command != nil && e.from.live:
			e.session = e.from.session
			d.core.commander.handleCommand(e.pendingRequest)
		case e.command != nil:
			return cl.now-e.arrived > maxWait
		case e.from.live || cl.now-e.arrived > cl.heartbeat()*deadHeartbeats:
			d.core.owner.handleRequest(e.from, &e.TokenRequest)
		default:
			return false
		}
		return true
	})
}
