package sharedbucket

import (
	"slices"
	"time"
)

const (
	// fanoutMax is how many peers are asked for tokens at once.
	fanoutMax = 8
	// An open ask is sent again after repeatAfter.
	repeatAfter = int64(150 * time.Millisecond)
	// A peer that had too little is asked again after pollAfter, and counts as dry for emptyFor.
	pollAfter, emptyFor = int64(200 * time.Millisecond), int64(time.Second)
	// Borrowed room is renewed after renewAfter, so two renewals may be lost.
	renewAfter = Term / 4
	// A peer that does not answer may run an older release. It is left alone for unresponsiveFor.
	unresponsiveFor = int64(5 * time.Second)
)

// peerState is all that is open between this node and one peer.
type peerState struct {
	name string

	// This node asks.
	pending                 bool
	request                 Message
	repeatAt, due           int64
	borrowed                Held
	needsAck                bool // the peer withholds room for the last gift, until it hears another ask
	unresponsive, offered   bool
	offeredClass            int
	emptyUntil, requestedAt int64 // requestedAt is when the last ask was made

	// The peer asks.
	lent loan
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
	return d.borrowed.Room
}

// expire gives up an ask that is too old, and reports whether nothing is open.
func (d *peerState) expire(now int64) (closed bool) {
	if d.pending && now >= d.request.ID.At+Term {
		d.pending, d.needsAck, d.unresponsive, d.due = false, false, true, now+unresponsiveFor
	}
	return !d.pending && d.inUse(now) == 0 && now >= d.lent.until
}

// fetchPlan is what one round of asks is to get.
type fetchPlan struct {
	class            int // -1 if none lacks tokens
	tokens, capacity int64
}

// sendRequests sends the asks that are due. Room that they give back is out of use before they leave.
func (a *Account) sendRequests(now int64, send func(to string, n Message)) {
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
		back := min(surplus, d.inUse(now))
		surplus, d.borrowed.Room = surplus-back, d.inUse(now)-back
		a.lastRequestID = max(now, a.lastRequestID+1)
		n.Kind, n.Budget, n.ID, n.InUse, n.Since = Request, a.Budget, ID{a.Incarnation, a.lastRequestID}, d.borrowed.Room, a.since
		d.request, d.pending, d.offered, d.repeatAt, d.requestedAt = n, true, false, now, now
	}
	a.resize(now)
	for _, d := range a.peerStates {
		if d.pending && now >= d.repeatAt {
			d.repeatAt = now + repeatAfter
			send(d.name, d.request)
		}
	}
}

// planFetch chooses a class that lacks tokens, and how much to ask for: all that fits, since more
// calls are likely to follow.
func (a *Account) planFetch(now int64) fetchPlan {
	for i := range a.classes {
		k := (a.next + i) % len(a.classes)
		_, size := a.Buckets.Level(now, k)
		if size == 0 || !a.lacks(now, k) {
			continue
		}
		o := fetchPlan{class: k, tokens: a.freeSpace(now, k)}
		if goal := a.classes[k].goal(); goal > size && a.hasOldestClaim(now, a.since, a.Self) {
			a.since = max(a.since, 1) // a class may lack room although the node does not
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

// freeSpace returns the tokens that fit into a class's bucket, besides those that were asked for.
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

// surplusCapacity returns the borrowed room that neither holds tokens nor is about to.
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

// newRequest returns an ask for a class that lacks tokens, without its amounts.
func (a *Account) newRequest(class int) Message {
	c := &a.classes[class]
	n := Message{Class: a.Classes[class], Goal: min(c.goal(), amountMax), Urgency: Brief}
	if c.Short > 0 {
		n.Goal = min(c.Short, amountMax)
	}
	if a.small(n.Goal) && a.smallShortage.sustained() || !a.small(n.Goal) && a.shortage.sustained() {
		n.Urgency = Sustained
	}
	return n
}

// handleGrant takes the gift for the open ask.
func (a *Account) handleGrant(now int64, from string, class int, grant *Message) {
	d := a.find(from)
	//mutant:gift-once set false at 2
	if d == nil || !d.pending || grant.ID != d.request.ID || now >= d.request.ID.At+Term {
		return
	}
	request := &d.request
	d.pending, d.unresponsive, d.needsAck = false, false, grant.Tokens > 0 || grant.Capacity > request.InUse
	d.borrowed = Held{Room: min(grant.Capacity, request.InUse+request.Capacity), Until: request.ID.At + Term}
	a.resize(now)
	a.Buckets.Deposit(now, class, min(grant.Tokens, request.Tokens+request.Capacity))
	if request.Urgency != NoShortage && grant.Tokens < request.Tokens+request.Capacity {
		d.due, d.emptyUntil = now+pollAfter, now+emptyFor
	}
}
