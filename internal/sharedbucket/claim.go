package sharedbucket

import "slices"

// In a bucket that holds one burst, a waiting request may cost more than its node's part can hold. The node then has a
// claim: it borrows capacity, even empty, and keeps it until the request has collected its tokens.
//
// If several nodes did that without an order, each could hold a part of the capacity and wait for the rest. So each
// claim has a time (Message.Since), and a node gives its capacity to the oldest claims that ask for it, including its own. It
// renews no loan that an older claim needs. The oldest claim in the cluster thus always succeeds, and others proceed
// at the same time as far as the bucket allows. After each request that is served, a node's claim is the newest again.
//
// The order only decides who is served. A peer that ignores it cannot break the bound.
//
// A large request keeps waiting, and smaller ones overtake it, in these cases:
//
//   - Nodes are down, and the others' parts of the bucket are too small for it.
//   - Other classes leave its class too small a part of the limit.
//   - It costs more than three quarters of the bucket, and other nodes are using their rate.
//
// When adapt lowers the rate, the bucket shrinks too, but a waiting request of up to three quarters of limit x
// burst can still pass.

// claim is the largest request at this node that is first in its queue.
type claim struct {
	class        int
	cost, served int64
	since        uint64 // 0 while the request fits into the bucket
	newest       uint64 // the time of the newest claim that this node has seen
}

// sizeFor returns the bucket for a claim. The margin stores what the node earns while tokens are in transit.
func sizeFor(cost int64) int64 { return cost + cost/4 }

// Rounding is the most micro-units that peers keep when they lend all of their rate and capacity.
const Rounding = 10_000

// wholeClaim returns the cost of the node's claim if that needs the whole bucket, and otherwise 0.
func (a *Account) wholeClaim() int64 {
	if a.Burst == 0 || a.since == 0 || a.burst.claim.cost < Amount(a.ClusterRate, a.Burst)-Rounding {
		return 0
	}
	return a.burst.claim.cost
}

// partsWithClaims returns the sizes of the classes' buckets, each raised to hold the class's claim. Only the
// budget's bucket, which limits them all, enforces the bound.
func (a *Account) partsWithClaims() []int64 {
	parts := a.parts
	for k := range a.classes {
		if size := sizeFor(a.classes[k].need.Claim); a.Burst != 0 && size > parts[k] {
			parts = slices.Clone(parts)
			parts[k] = size
		}
	}
	return parts
}

// updateClaim sets a.since for as long as a request needs more than the node's own capacity.
func (a *Account) updateClaim(now int64, wallMillis uint64) {
	was := a.burst.claim
	c := claim{since: was.since, newest: was.newest}
	for k := range a.classes {
		need := &a.classes[k].need
		if need.Claim > 0 {
			a.Buckets.SetObtainable(k, a.obtainable(k))
		}
		if need.Claim > c.cost {
			c.class, c.cost = k, need.Claim
			c.served = need.Served
		}
	}
	if c.cost == 0 || c.class != was.class || c.served != was.served {
		c.since = 0
	}
	if c.since == 0 && c.cost > 0 && c.cost > a.sizeWithoutLoans(now) {
		// A node whose clock is behind must not go before the claims that it knows.
		c.newest = max(wallMillis, c.newest+1)
		c.since = c.newest
	}
	a.burst.claim, a.since = c, c.since
	// A claim that cannot succeed at present, as while a node is down, must not hold up the others.
	if c.since != 0 && c.cost > a.obtainable(c.class) {
		a.since = 0
	}
}

// LargestClaim returns the cost of the largest claim of this node or of a peer that asks it for capacity, or 0.
func (a *Account) LargestClaim(now int64) int64 {
	largest := a.burst.claim.cost
	for _, d := range a.peerStates {
		if now < d.lent.until && d.lent.since != 0 {
			largest = max(largest, d.claimCost)
		}
	}
	return largest
}

// obtainable returns the largest bucket that a class could collect here at present.
func (a *Account) obtainable(class int) int64 {
	need := &a.classes[class].need
	return min(a.clusterCapacity()+Amount(need.Reach, RateDepth(a.Burst)), Amount(need.Share, a.Burst)) + Rounding
}

// clusterCapacity returns the own capacity of this node and its peers together.
func (a *Account) clusterCapacity() int64 {
	all := a.own
	for _, p := range a.Peers {
		all += Amount(p.Rate, ownDepth(a.Burst))
	}
	return all
}

func (a *Account) sizeWithoutLoans(now int64) int64 {
	_, size := a.Buckets.Level(now, -1)
	for _, d := range a.peerStates {
		size -= d.inUse(now)
	}
	return size
}

// hasOutdatedClaim reports whether a peer still keeps capacity for a claim that has ended.
func (a *Account) hasOutdatedClaim(d *peerState) bool {
	return d.request.Since != 0 && d.request.Since != a.since && !d.unresponsive && a.isPeer(d.name)
}

// fetchForClaim requests the capacity and the tokens that the claim lacks, from the nearest peers.
func (a *Account) fetchForClaim(now int64) {
	c := &a.burst.claim
	tokens, size := a.Buckets.Level(now, c.class)
	// The top of the bucket stays free for what the node earns meanwhile.
	capacity, free := sizeFor(c.cost)-size, size-tokens-c.cost/8
	for _, d := range a.peerStates {
		if d.pending {
			capacity, free = capacity-d.request.Capacity, free-d.request.Tokens
		}
	}
	n := Message{Class: a.Classes[c.class], Urgency: Brief, Goal: c.cost}
	if a.classes[c.class].need.Waiting == 0 {
		n.Urgency = Sustained
	}
	for _, p := range a.donors(now, true) {
		if capacity <= 0 && free <= 0 {
			return
		}
		d, half := a.stateOf(p.Name), max(Amount(p.Rate, a.Burst)/2, 1)
		more, ask := min(max(capacity, 0), half), min(max(free, 0), half)
		// A peer needs unused capacity to send tokens. So the node returns what it has not filled, and asks for it again.
		refilled := min(ask, d.inUse(now))
		n.Capacity, n.Tokens = more+refilled, ask-refilled
		a.beginRequest(now, d, n, refilled)
		capacity, free = capacity-more, free-ask
	}
}

// precedes reports whether the named node's claim goes before the latest request of peer d. since is 0 for no claim.
func precedes(since uint64, name string, d *peerState) bool {
	return isOlderClaim(since, name, d.lent.since, d.name)
}

// isOlderClaim reports whether the first node's claim goes before the other node's. A time of 0
// means that the node has no claim. The names break a tie.
func isOlderClaim(since uint64, name string, otherSince uint64, otherName string) bool {
	switch {
	case since == 0:
		return false
	case otherSince == 0:
		return true
	case since == otherSince:
		return name < otherName
	}
	return since < otherSince
}

// leftByOlderClaims returns how much of its own capacity the node may lend to a peer.
func (a *Account) leftByOlderClaims(now int64, to *peerState) int64 {
	if precedes(a.since, a.Self, to) {
		return 0
	}
	left := a.own
	for _, d := range a.peerStates {
		if now < d.lent.until && precedes(d.lent.since, d.name, to) {
			left = max(left-d.lent.wanted, 0)
		}
	}
	return left
}

// grantForClaim is grantForBurst for a peer with a claim.
func (a *Account) grantForClaim(now int64, d *peerState, class int, request *Message) (granted, capacity, withhold int64) {
	a.burst.claim.newest = max(a.burst.claim.newest, request.Since)
	if request.Goal > 0 { // a renewal states none
		d.claimCost = request.Goal
	}
	left, unused := a.leftByOlderClaims(now, d), a.own-a.withheld(now)
	renewed := max(min(request.InUse+min(unused, 0), left), 0)
	//mutant:own-capacity-only/claim set $4.Capacity
	more := max(min(request.Capacity, left-renewed, unused), 0)

	// Requests that fit into this node's bucket keep its tokens. A newer claim could not use them yet.
	need := a.classes[class].need
	keep := need.Expected
	_, size := a.Buckets.Level(now, -1)
	switch {
	case left == 0:
		return 0, 0, 0
	case a.since != 0 && need.Claim > 0:
		keep = 0
	case need.Waiting > 0 || need.Claim > 0:
		keep = size - more
	case request.Urgency == Sustained:
		keep = max(keep, size-size/4)
	}
	granted = a.Buckets.Withdraw(now, class, min(request.Tokens+more, unused), keep)
	// Up to more of the tokens are stored in the capacity that goes with them.
	return granted, renewed + more, max(granted, more)
}

// YieldsRate reports whether a class's claim waits for an older one that exceeds the own capacities of all nodes. That
// claim also needs the part of the bucket that follows the rate.
func (a *Account) YieldsRate(now int64, class int) bool {
	if a.since == 0 || class != a.burst.claim.class {
		return false
	}
	all := a.clusterCapacity()
	return slices.ContainsFunc(a.peerStates, func(d *peerState) bool {
		return now < d.lent.until && d.lent.goal > all && !precedes(a.since, a.Self, d)
	})
}
