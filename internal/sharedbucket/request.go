package sharedbucket

import (
	"slices"
	"time"
)

const (
	// fanoutMax is the maximum number of peers that receive a token request in one round.
	fanoutMax = 8
	// repeatAfter is the interval at which a pending request is retransmitted.
	repeatAfter = int64(150 * time.Millisecond)
	// After a peer has granted less than was requested, this node waits up to pollAfter before its
	// next request to that peer, and assumes for emptyFor that the peer has no tokens. notePartialGrant
	// has the exceptions.
	pollAfter, emptyFor = int64(200 * time.Millisecond), int64(time.Second)
	// renewAfter is the interval at which borrowed bucket capacity is renewed. It allows two
	// renewals to be lost.
	renewAfter = Term / 4
	// unresponsiveFor is how long no requests are sent to a peer that did not respond.
	unresponsiveFor = int64(5 * time.Second)
)

// peerState is the state of the token exchange between this node and one peer, in both directions.
type peerState struct {
	name string

	// State of this node's requests to the peer.
	pending       bool
	request       Message
	repeatAt, due int64
	borrowed      BorrowedCapacity
	// needsAck is set while the peer's last grant of tokens is unacknowledged. The peer cannot
	// refill that part of its bucket until this node's next request acknowledges the grant.
	needsAck                bool
	unresponsive, offered   bool
	offeredClass            int
	emptyUntil, requestedAt int64 // requestedAt is the time of the last request

	// State of the peer's requests to this node.
	lent loan

	claimCost int64 // of the peer's latest claim
}

func (a *Account) find(name string) *peerState {
	if i := slices.IndexFunc(a.peerStates, func(d *peerState) bool { return d.name == name }); i >= 0 {
		return a.peerStates[i]
	}
	return nil
}

func (a *Account) stateOf(name string) *peerState {
	d := a.find(name)
	if d == nil {
		d = &peerState{name: name}
		a.peerStates = append(a.peerStates, d)
	}
	return d
}

func (d *peerState) inUse(now int64) int64 {
	if now >= d.borrowed.Until {
		return 0
	}
	return d.borrowed.Amount
}

// deadline returns the time from which the node accepts no grant for its pending request.
func (d *peerState) deadline() int64 { return d.requestedAt + Term }

// expire abandons this node's request to the peer if it has been pending for a Term. It reports
// whether the exchange with the peer is idle: nothing is pending, borrowed or lent.
func (d *peerState) expire(now int64) (closed bool) {
	if d.pending && now >= d.deadline() {
		d.pending = false
		d.needsAck = false
		d.unresponsive = true
		d.due = now + unresponsiveFor
	}
	return !d.pending && d.inUse(now) == 0 && now >= d.lent.until
}

// fetchPlan is the total of tokens and bucket capacity to request from peers in one round.
type fetchPlan struct {
	class            int // -1 if no class lacks tokens
	tokens, capacity int64
}

// requestForCalls sends the requests that are due in a bucket that holds a period.
func (a *Account) requestForCalls(now int64, send func(to string, n Message)) {
	o := a.planFetch(now)
	var chosen []*peerState
	for i := 0; o.tokens+o.capacity > 0 && i < len(a.Peers) && len(chosen) < fanoutMax; i++ {
		if d := a.stateOf(a.Peers[(a.next*fanoutMax+i)%len(a.Peers)].Name); !d.pending && now >= d.due {
			chosen = append(chosen, d)
		}
	}
	if len(chosen) > 0 {
		a.next++
	}
	surplus := a.surplusCapacity(now)
	for _, d := range a.peerStates {
		n, parts := Message{Class: a.Classes[0], Urgency: NoShortage}, int64(len(chosen))
		switch {
		case d.pending:
			continue
		case slices.Contains(chosen, d):
			n = a.newRequest(o.class)
			n.Tokens, n.Capacity = (o.tokens+parts-1)/parts, (o.capacity+parts-1)/parts
		case d.offered && o.class < 0 && d.offeredClass < len(a.Classes):
			n.Class, n.Tokens = a.Classes[d.offeredClass], a.freeSpace(now, d.offeredClass)
		case d.needsAck && o.class < 0, d.inUse(now) > 0 && (surplus > 0 || now >= d.requestedAt+renewAfter):
		default:
			continue
		}
		surplus -= a.beginRequest(now, d, n, surplus)
	}
	a.transmit(now, send)
}

// beginRequest makes n the pending request to a peer. The request also returns up to surplus of the
// capacity borrowed from that peer; beginRequest returns that amount.
func (a *Account) beginRequest(now int64, d *peerState, n Message, surplus int64) (returned int64) {
	returned = min(surplus, d.inUse(now))
	d.borrowed.Amount = d.inUse(now) - returned
	a.lastRequestID = max(now, a.lastRequestID+1)
	n.Kind = Request
	n.Budget = a.Budget
	n.ID = ID{a.Incarnation, a.lastRequestID}
	n.InUse = d.borrowed.Amount
	n.Since = a.since
	d.request = n
	d.pending = true
	d.offered = false
	d.repeatAt = now
	d.requestedAt = now
	return returned
}

// transmit sends the pending requests that are due. If a request returns borrowed capacity, the
// node stops using that capacity before it sends the request.
func (a *Account) transmit(now int64, send func(to string, n Message)) {
	a.resize(now)
	for _, d := range a.peerStates {
		if d.pending && now >= d.repeatAt {
			d.repeatAt = now + repeatAfter
			send(d.name, d.request)
		}
	}
}

// planFetch chooses a class that lacks tokens, and the amount to request: all that fits in its
// bucket, since more calls are likely to follow.
func (a *Account) planFetch(now int64) fetchPlan {
	for i := range a.classes {
		k := (a.next + i) % len(a.classes)
		_, size := a.Buckets.Level(now, k)
		if size == 0 || !a.lacks(now, k) {
			continue
		}
		o := fetchPlan{class: k, tokens: a.freeSpace(now, k)}
		if goal := a.classes[k].goal(); goal > size && a.hasOldestClaim(now, a.since, a.Self) {
			// Mark this node as waiting for bucket capacity, with a nonzero a.since. That may not
			// have happened yet, because one class's bucket can be too small while the node's total
			// capacity suffices.
			a.since = max(a.since, 1)
			o.capacity = goal - size
			for _, d := range a.peerStates {
				if d.pending {
					o.capacity = max(o.capacity-d.request.Capacity, 0)
				}
			}
		}
		return o
	}
	return fetchPlan{class: -1}
}

// freeSpace returns the number of tokens that still fit into a class's bucket, minus the tokens
// that pending requests to peers may bring.
func (a *Account) freeSpace(now int64, class int) int64 {
	tokens, size := a.Buckets.Level(now, class)
	free := size - tokens
	for _, d := range a.peerStates {
		if d.pending {
			free -= d.request.Tokens
		}
	}
	return min(max(free, 0), amountMax)
}

// surplusCapacity returns the bucket capacity that is empty and is not needed for tokens already
// requested from peers. Borrowed capacity up to this amount can be returned.
func (a *Account) surplusCapacity(now int64) int64 {
	tokens, size := a.Buckets.Level(now, -1)
	for _, d := range a.peerStates {
		if d.pending {
			tokens += d.request.Tokens
		}
	}
	if a.since != 0 && a.hasOldestClaim(now, a.since, a.Self) {
		return 0
	}
	return max(size-max(tokens, 0), 0)
}

// newRequest returns a request for a class that lacks tokens. The caller fills in the amounts.
func (a *Account) newRequest(class int) Message {
	c := &a.classes[class]
	n := Message{Class: a.Classes[class], Goal: min(c.goal(), amountMax), Urgency: Brief}
	if c.Short > 0 {
		n.Goal = min(c.Short, amountMax)
	}
	relevant := a.shortage
	if a.small(n.Goal) { // small calls have their own record, and may be served while large ones are not
		relevant = a.smallShortage
	}
	if relevant.sustained() {
		n.Urgency = Sustained
	}
	return n
}

// handleGrant accepts a peer's grant if it matches the pending request and has not expired.
func (a *Account) handleGrant(now int64, from string, class int, grant *Message) {
	d := a.find(from)
	//mutant:grant-once set false at 2
	if d == nil || !d.pending || grant.ID != d.request.ID || now >= d.deadline() {
		return
	}
	request := &d.request
	if p := a.peer(from); p != nil && p.RoundTrip != nil {
		p.observe(time.Duration(now - request.ID.At))
	}
	d.borrowed = BorrowedCapacity{Amount: min(grant.Capacity, request.InUse+request.Capacity), Until: request.ID.At + Term}
	// The process may have been paused since it read now. The request stays pending until after the
	// deposit, so that the buckets enforce its deadline (rule "grant-expires").
	a.resize(now)
	//mutant:grant-exact/deposit add #/100 at 3
	a.Buckets.Deposit(now, class, min(grant.Tokens, request.Tokens+request.Capacity))
	d.pending, d.unresponsive = false, false
	d.needsAck = grant.Tokens > 0 || grant.Capacity != request.InUse
	if request.Urgency != NoShortage && grant.Tokens < request.Tokens+request.Capacity {
		a.notePartialGrant(now, d, class)
	}
}

// notePartialGrant delays the next request to a peer that has granted less than was requested.
func (a *Account) notePartialGrant(now int64, d *peerState, class int) {
	if a.Burst > 0 && d.request.Urgency == Sustained {
		return // a flood asks only for the top of a bucket, so the peer may well have tokens for another class
	}
	d.due = now + pollAfter
	if wait := a.Buckets.ShortestWait(class); wait > 0 {
		d.due = now + min(int64(wait)/fetchesPerWait, pollAfter)
	}
	if a.Burst > 0 && a.since != 0 { // the peer has lent capacity, so its bucket soon overflows
		d.due = min(d.due, now+pollAfter/fetchesPerWait)
	}
	d.emptyUntil = now + emptyFor
}
