package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// relayed is a token request that this node has forwarded, and that has no response yet.
type relayed struct {
	pendingRequest
	to        *peer
	toSession uint64
	repeated  bool // the request has been handled again, so a response to it must be refunded
}

// nextHop returns the node to which a token request must be forwarded, or nil if this node serves it. Only
// the node that has its part can grant tokens of a conserved bucket, so such a request is forwarded again. So is any other
// whose sender has lost the owner, and does not merely miss a response. It then goes to a node of higher rank, and so
// returns only from a node that has stopped serving; see deferredRequest.
//
// A demoted node often misses a healthy owner's responses, and then turns to the replica. If the replica served
// those requests, it would compete with the owner, and a strict key would wait for the demoted node's vote.
func (o *owner) nextHop(from *peer, a *wire.TokenRequest) *peer {
	misjudgesOwner := from.hello.State == wire.Demoted && !a.OnlyCredit()
	switch to, _ := o.routeFor(a.ID, &a.Rule); {
	case to == o.self:
	case !a.Forwarded || misjudgesOwner:
		return to
	case a.Rule.IsConservedBucket() && !a.OnlyCredit() && o.self.serves(), a.Rule.Conserved() && o.knowsBetterOwner(from, a.ID):
		return o.placementOf(a.ID)[0]
	case a.Rule.Conserved() && a.Need > 0 && o.leavesToOwner(a.ID):
		return o.placementOf(a.ID)[0]
	}
	return nil
}

// knowsBetterOwner reports whether a key's owner has sent this node a packet since a peer began to skip it.
func (v *view) knowsBetterOwner(from *peer, id uint64) bool {
	owner := v.placementOf(id)[0]
	if owner == nil || owner == v.self || owner.silent || !v.self.serves() {
		return false
	}
	return from.hasSupport && !slices.Contains(from.prefers, owner) && owner.link.ReceivedSince(from.supportedAt)
}

// leavesToOwner reports whether a key's owner responds, and this node does not serve or stores no count of the key. If it
// granted units, it would use the part of its side a second time.
func (v *view) leavesToOwner(id uint64) bool {
	nodes := v.placementOf(id)
	mayStandIn := v.self.serves() && nodes.has(v.self)
	return !mayStandIn && nodes[0] != nil && !nodes[0].silent
}

// forward passes a token request on to the owner, for a requester that has an outdated view or
// cannot reach the owner.
func (o *owner) forward(from, to *peer, a *wire.TokenRequest) {
	number := o.number()
	o.relays[number] = relayed{pendingRequest{from, from.session, o.now, *a, nil}, to, to.session, false}
	a.Number = number
	a.Forwarded = true
	a.Spare = 0 // no lease, since a recall would not reach the original requester
	o.sendTokenRequest(to, *a)
}

// relay passes the response to a forwarded request back to the requester. It reports false if the
// request was this node's own.
func (o *owner) relay(a *wire.TokenResponse) bool {
	r, ok := o.relays[a.Number]
	if !ok {
		return false
	}
	delete(o.relays, a.Number)
	switch {
	case !r.repeated:
		o.respond(&r.pendingRequest, a)
	case a.Monthly:
		o.undoGrant(a)
	case a.Tokens > 0:
		o.requester.sendReturnOnce(r.to, &wire.TokenReturn{ID: r.Class.Toggle(r.ID), Tokens: a.Tokens, Rule: r.Rule, Tag: a.Tag, Forwarded: true})
	}
	return true
}

// relaying reports whether a forwarded request still awaits its response. If this node stopped now,
// the requester would retry, and the key would be charged twice.
func (o *owner) relaying() bool { return len(o.relays) > 0 }

// watchRelays handles a forwarded request again if its receiver has failed. The requester cannot see
// that failure, and would wait until its client times out.
func (o *owner) watchRelays() {
	var failed []uint64
	for number, r := range o.relays {
		requesterWaits := o.now-r.arrived < maxWait && r.from.session == r.session
		switch to, _ := o.routeFor(r.ID, &r.Rule); {
		case o.now-r.arrived > 2*requestTimeout:
			delete(o.relays, number)
		case r.repeated || r.Debt > 0: // a repeated debt could not be refunded
		case requesterWaits && needsResend(r.to, r.toSession, to):
			failed = append(failed, number)
		}
	}
	slices.Sort(failed) // keeps simulations deterministic
	for _, number := range failed {
		r := o.relays[number]
		r.repeated = true
		o.relays[number] = r
		o.proposer.noteStrictDoubt(r.ID, &r.Rule, r.Need)
		o.handleRequest(r.from, &r.TokenRequest)
	}
}
