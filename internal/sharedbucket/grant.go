package sharedbucket

import (
	"slices"
	"time"
)

// peerShortFor is how long a peer counts as short of tokens after it reported a sustained shortage.
const peerShortFor = int64(3 * time.Second)

// loan records the grant with which this node responded to a peer's newest request.
type loan struct {
	grant    Message
	capacity int64 // bucket capacity that this node does not use while the grant is outstanding
	until    int64
	since    uint64 // Message.Since of the request
	wanted   int64  // the capacity that the peer uses or has asked for, in a bucket of one burst also for tokens in transit
	goal     int64  // Message.Goal of the request
}

func (l *loan) withheld(now int64) int64 {
	//mutant:shrink-first set true
	if now >= l.until {
		return 0
	}
	return l.capacity
}

// lentCapacity returns the bucket capacity lent to peers. Unlike the method withheld, it excludes
// the capacity that the node leaves unused only because granted tokens are in transit.
func (a *Account) lentCapacity(now int64) (sum int64) {
	for _, d := range a.peerStates {
		sum += min(d.lent.withheld(now), d.lent.grant.Capacity)
	}
	return sum
}

// hasOldestClaim reports whether the named node has the call that has waited longest for bucket
// capacity, among all known calls. since is the wall clock time at which that node's call began to
// wait. Only the node with the oldest call may borrow more capacity. Otherwise several nodes could
// each hold a part of the capacity and deadlock waiting for the rest.
func (a *Account) hasOldestClaim(now int64, since uint64, name string) bool {
	before := func(other uint64, otherName string) bool { return isOlderClaim(other, otherName, since, name) }
	return !before(a.since, a.Self) &&
		!slices.ContainsFunc(a.peerStates, func(d *peerState) bool { return now < d.lent.until && before(d.lent.since, d.name) })
}

// handleRequest grants a peer the tokens and capacity that this node can spare. The node stops
// using both before it sends the grant.
func (a *Account) handleRequest(now int64, d *peerState, class int, request *Message, send func(to string, n Message)) {
	switch order := request.ID.compare(d.lent.grant.ID); {
	case order == 0 && now < d.lent.until:
		send(d.name, d.lent.grant)
		return
	case order <= 0:
		return
	}
	if d.unresponsive {
		d.unresponsive, d.due = false, 0
	}
	if request.Urgency == Sustained {
		a.peerShortUntil = now + peerShortFor
	}
	d.lent = loan{capacity: request.InUse, until: now + withheldFor, since: request.Since, wanted: request.InUse + request.Capacity, goal: request.Goal}
	if a.Burst != 0 {
		d.lent.wanted += request.Tokens
	}
	a.resize(now)

	grant := Message{Kind: Grant, Budget: a.Budget, Class: request.Class, ID: request.ID}
	var withdrawn, withhold int64
	if a.Burst == 0 {
		withdrawn, grant.Capacity, withhold = a.grantForCall(now, d, class, request)
	} else {
		withdrawn, grant.Capacity, withhold = a.grantForBurst(now, d, class, request)
	}
	//mutant:grant-exact add #/100
	grant.Tokens = withdrawn
	d.lent.capacity, d.lent.grant = d.lent.capacity+withhold, grant
	a.resize(now)
	send(d.name, grant)
}

// grantForCall withdraws the tokens for a request in a bucket that holds a period. It returns the
// amounts of the grant, and the capacity that the node must withhold in addition to request.InUse.
func (a *Account) grantForCall(now int64, d *peerState, class int, request *Message) (granted, capacity, withhold int64) {
	lendable := a.own - a.own/keptCapacityParts - a.lentCapacity(now)
	renewed, more := min(request.InUse, max(lendable, 0), a.leftByOlderCalls(now, d)), int64(0)
	oldest := request.Since != 0 && a.hasOldestClaim(now, request.Since, d.name)
	if oldest {
		more = min(request.Capacity, lendable-renewed)
	}
	wanted := request.Tokens + max(more, 0)
	spilled := a.overflow.take(now, class, wanted)
	maximum, floor := a.grantLimits(now, class, request, oldest)
	saved := a.Buckets.Withdraw(now, class, min(wanted-spilled, maximum), floor)
	tokens, _ := a.Buckets.Level(now, -1)
	// Reduce the tokens earmarked for this node's own large call. Otherwise small calls would have
	// to leave tokens in the bucket that were just granted to the peer.
	c := &a.classes[class]
	if oldest {
		c.earmark = min(c.earmark, max(tokens-a.keep(), 0))
	}
	more = max(min(more, a.size(now)-max(tokens, 0)), 0)
	return spilled + saved, renewed + more, max(more, saved)
}

// leftByOlderCalls returns how much capacity a peer may go on borrowing. The peer can have borrowed it before this node
// heard of an older call. If the peer's bucket is full, it has nothing to return, and both would wait for each other.
func (a *Account) leftByOlderCalls(now int64, to *peerState) int64 {
	left := a.own - a.own/keptCapacityParts
	if precedes(a.since, a.Self, to) {
		left = min(left, to.lent.capacity+a.size(now)-a.largestGoal())
	}
	for _, d := range a.peerStates {
		if now < d.lent.until && precedes(d.lent.since, d.name, to) {
			left = max(left, 0) - d.lent.wanted
		}
	}
	return max(left, 0)
}

// grantLimits returns the maximum number of tokens that a request may be granted, and the number
// that must remain in this node's bucket.
func (a *Account) grantLimits(now int64, class int, request *Message, oldest bool) (maximum, floor int64) {
	c := &a.classes[class]
	// Read this node's own token shortage again, because the value from the last Step may be out of
	// date. Tokens that a just-refused local request needs must not be granted to a peer.
	w := a.Buckets.Want(now, class)
	goal, brief := max(w.Short, w.Claim), request.Urgency == Brief
	// The peer is neither flooded nor collecting tokens for a call that is larger than its bucket.
	forOrdinaryCalls := brief && request.Since == 0
	switch {
	case request.Urgency == NoShortage:
		return 0, 0
	case goal == 0 && forOrdinaryCalls && a.isIdle(now): // nobody here would use a reserve
		return amountMax, 0
	case goal == 0: // this node lacks nothing
		return amountMax, a.keep()
	case oldest && a.since != 0 && !a.isSmallShortage(w.Short): // the peer's call has waited longer than this node's
		return amountMax, a.keep()
	case brief && a.small(request.Goal):
		// Grant enough for two of the peer's small calls. They take precedence over a sustained
		// overload at this node, and over a much larger local call that has to wait anyway.
		if a.shortage.sustained() || 4*request.Goal <= goal {
			return 2 * request.Goal, c.earmark
		}
	}
	return 0, 0
}

// isIdle reports whether this node has had no requests for a period, and so need not keep any tokens.
func (a *Account) isIdle(now int64) bool { return a.usedAt == 0 || now-a.usedAt > int64(a.Period) }

// isSmallShortage reports whether short, the tokens that a just-refused call needs, is from a small
// call. short is 0 if no call was refused.
func (a *Account) isSmallShortage(short int64) bool { return short != 0 && a.small(short) }

// overflowBuffer briefly stores tokens that fit in no local bucket: refunds, and tokens whose
// bucket capacity has moved to another node.
type overflowBuffer struct {
	batches []batch // the oldest first
	offerAt int64
}

type batch struct {
	class         int
	tokens, until int64
}

func (p *overflowBuffer) add(now int64, class int, tokens int64) {
	if tokens > 0 {
		p.batches = append(p.batches, batch{class, tokens, now + OverflowTTL})
	}
}

// take removes up to maximum tokens of a class, and drops expired batches.
func (p *overflowBuffer) take(now int64, class int, maximum int64) (taken int64) {
	for i := range p.batches {
		if l := &p.batches[i]; l.class == class && now < l.until {
			n := min(l.tokens, maximum-taken)
			l.tokens = l.tokens - n
			taken = taken + n
		}
	}
	p.batches = slices.DeleteFunc(p.batches, func(l batch) bool { return l.tokens == 0 || now >= l.until })
	return taken
}

// drainOverflow moves buffered tokens back into the buckets as far as they fit, and offers the rest
// to peers.
func (a *Account) drainOverflow(now int64, send func(to string, n Message)) {
	p := &a.overflow
	for k := range a.classes {
		p.add(now, k, a.Buckets.Spilled(k))
		if len(p.batches) > 0 {
			a.Buckets.Deposit(now, k, p.take(now, k, a.freeSpace(now, k)))
		}
	}
	if len(p.batches) == 0 || now < p.offerAt {
		return
	}
	p.offerAt = now + pollAfter
	for i := range min(len(a.Peers), fanoutMax) {
		send(a.Peers[(a.next*fanoutMax+i)%len(a.Peers)].Name, Message{Kind: Offer, Budget: a.Budget, Class: a.Classes[p.batches[0].class]})
	}
	a.next++
}
