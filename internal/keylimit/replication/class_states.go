package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A class of a key is in one of four states:
//
//   - Calm: it has had a token for every request. This needs no entry here.
//   - Overloaded: it has lacked a token. Only the owner admits its requests, and it borrows less.
//     Refused requests may queue, because one page is enough to overload a small limit.
//   - Saturated: more than a page has queued without a pause. Requests that can be challenged leave the
//     tokens to those that cannot. The others still queue, because they may be the parts of a download.
//   - Flooded: a request could not queue, or more than a page has joined a long queue. Nothing queues,
//     and requests are challenged as in a saturated class.
//
// So the number of requests in a row decides when browsers are challenged, and the number that wait at
// the same time decides when requests are refused. A client that awaits each response slows down to the
// class's rate by itself, and takes only one place in the node's queue.
//
// The refusal of a request that can be challenged never floods a class. Otherwise a crawler slightly
// above the limit would keep itself locked out.
//
// The owner announces the last three states to every node. Few keys are in them at any time. The states
// are not stored: a new owner has the announcements, or finds the same shortage.

const (
	// A state lasts at least stateFor after its cause, and is extended in steps of stateStep, each of
	// which is announced. stateFor outlasts stateStep and a round trip, within which a flooded node
	// reports again.
	stateFor, stateStep = int64(2 * time.Second), int64(time.Second)
	// pageRequests is the number of requests, at all nodes together, beyond which a class is saturated or
	// flooded. Each count begins again once it has not grown for pagePause.
	pageRequests, pagePause = 128, int64(time.Second)
	// shortQueue is how many requests of a class may wait at a node indefinitely. It covers a few browsers
	// or players, and lets 256 classes share the node's queue of 4,096.
	shortQueue = 16
	// finalRefusal is the weight of a refused request that does not queue.
	finalRefusal = pageRequests + 1
	// maxClassStates bounds the entries of a node. A class without one seems calm, and gets no credit.
	maxClassStates = 1 << 17
	// maxAnnouncements bounds the announcements of a node in one second. Without an announcement, each
	// node learns the state with its next response.
	maxAnnouncements = 512
)

// classState is what a node knows of one class of a key. Its ID is that of the class's reserve bucket.
type classState struct {
	id                            uint64
	overloadedUntil, floodedUntil int64
	// overdrawnUntil is set under the ID of the key's bucket, while that includes a debt which a class
	// did not have the tokens for.
	overdrawnUntil int64

	queued, queuedUntil int64 // the requests that count towards pageRequests
	unreported          int64 // those that the owner does not know of
	waiting             int   // the requests that are in this node's queue
	credits             []credit
}

// saturationID returns the ID of the entry that counts all queued requests of a class. The class is
// saturated while that entry is flooded. Both IDs have the same owner, which counts
// and announces saturation. The bit is above those of count.Class.Toggle.
func saturationID(id uint64) uint64 { return id ^ 1<<5 }

func (s *classState) expired(now int64) bool {
	return s.waiting == 0 && now >= max(s.overloadedUntil, s.floodedUntil, s.overdrawnUntil, s.queuedUntil) &&
		!slices.ContainsFunc(s.credits, func(c credit) bool { return now < c.until })
}

// classStates holds the classes that are not calm, or have credit.
type classStates struct {
	*view
	byID  map[uint64]*classState
	order ring[*classState]

	announced, announcedSince int64
}

// open returns the entry with an ID. It returns nil if there is none, and the table has limit entries.
func (t *classStates) open(id uint64, limit int) *classState {
	s := t.byID[id]
	if s == nil && len(t.byID) < limit {
		s = &classState{id: id}
		t.byID[id] = s
		t.order.push(s)
	}
	return s
}

// sweep deletes some of the expired entries. It is called at every tick.
func (t *classStates) sweep(now int64) {
	for range (t.order.len() + 31) / 32 {
		if s := t.order.pop(); s.expired(now) {
			delete(t.byID, s.id)
		} else {
			t.order.push(s)
		}
	}
}

func (t *classStates) overloaded(id uint64) bool {
	s := t.byID[id]
	return s != nil && t.now < max(s.overloadedUntil, s.floodedUntil)
}

func (t *classStates) overdrawn(id uint64) bool {
	s := t.byID[id]
	return s != nil && t.now < s.overdrawnUntil
}

// challenges reports whether a request must be refused whatever the class's tokens.
func (t *classStates) challenges(id uint64, intent Intent) bool {
	return intent.Yields && (t.classFlooded(id) || t.classFlooded(saturationID(id)))
}

func (t *classStates) classFlooded(id uint64) bool {
	s := t.byID[id]
	return s != nil && t.now < s.floodedUntil
}

// extend makes a state last for stateFor and a further time, and reports whether that took a step.
func (t *classStates) extend(until *int64, further time.Duration) bool {
	needed := t.now + stateFor + int64(further)
	if *until >= needed {
		return false
	}
	*until = needed + stateStep
	return true
}

// markOverloaded is called by the owner. further is the time in which the class repays its debt.
func (t *classStates) markOverloaded(id uint64, further time.Duration) {
	if s := t.open(id, maxClassStates); s != nil && t.extend(&s.overloadedUntil, further) {
		t.announce(id)
	}
}

func (t *classStates) markOverdrawn(id uint64, untilFull time.Duration) {
	if s := t.open(id, maxClassStates); s != nil {
		s.overdrawnUntil = t.now + int64(untilFull)
	}
}

// recordRefusal counts a request for which its class had no token, and reports whether it may queue.
func (t *classStates) recordRefusal(id uint64, intent Intent) (queues bool) {
	//mutant:class-challenge-is-free set false
	if intent.Yields { // it may take a place in the short queue, which counts towards no state of the class
		s := t.byID[id]
		hasPlace := intent.Queued || s == nil || s.waiting < shortQueue
		return intent.MayQueue && hasPlace && !t.challenges(id, intent)
	}
	s := t.open(id, maxClassStates)
	switch {
	case s == nil:
		return false
	case !intent.MayQueue || t.now < s.floodedUntil:
		t.addRefusals(s, finalRefusal)
	case !intent.Queued:
		t.countRefusals(saturationID(id), 1)
	}
	return t.now >= s.floodedUntil
}

// RecordRefusal counts a request that leaves its class's tokens to older requests at other nodes, and
// reports whether it may queue. id is that of Timeout.
func (c *Core) RecordRefusal(now int64, id uint64, intent Intent) (queues bool) {
	c.cluster.now = now
	return c.cluster.recordRefusal(id, intent)
}

// JoinQueue counts a request as waiting for a class until leave is called. Call it for each verdict with
// Queues that makes a request enter the node's queue. id is that of Timeout.
func (c *Core) JoinQueue(now int64, id uint64) (leave func()) {
	c.cluster.now = now
	s := c.cluster.classStates.open(id, maxClassStates)
	if s == nil {
		return func() {}
	}
	s.waiting++
	if s.waiting > shortQueue {
		c.cluster.addRefusals(s, 1)
	}
	return func() { s.waiting-- }
}

// countRefusals is addRefusals for an entry that may not exist yet.
func (t *classStates) countRefusals(id uint64, n int64) {
	if s := t.open(id, maxClassStates); s != nil {
		t.addRefusals(s, n)
	}
}

// addRefusals floods a class if its refusals exceed a page. A requester tells the owner at once, and
// the owner tells every node.
func (t *classStates) addRefusals(s *classState, n int64) {
	if t.now >= s.queuedUntil {
		s.queued, s.unreported = 0, 0
	}
	s.queued = min(s.queued+n, finalRefusal)
	s.unreported = min(s.unreported+n, finalRefusal)
	s.queuedUntil = t.now + pagePause
	//mutant:class-queues-a-page set false at 1
	floods := s.queued > pageRequests && t.extend(&s.floodedUntil, 0)
	if !floods {
		return
	}
	if owner, _ := t.route(s.id); owner == t.self {
		t.announce(s.id)
	} else {
		s.unreported = finalRefusal
		t.reportRefusals(s.id, owner)
	}
}

func (t *classStates) reportRefusals(id uint64, owner *peer) {
	s := t.byID[id]
	if s == nil || s.unreported == 0 || t.now >= s.queuedUntil || owner == nil || owner == t.self {
		return
	}
	(&wire.Refusals{ID: id, Weight: s.unreported}).Code(t.begin(wire.KindRefusals))
	t.enqueue(owner)
	s.unreported = 0
}

func (t *classStates) describeState(id uint64) wire.ClassState {
	state := wire.ClassState{ID: id}
	if s := t.byID[id]; s != nil {
		state.Overloaded = time.Duration(max(0, s.overloadedUntil-t.now))
		state.Flooded = time.Duration(max(0, s.floodedUntil-t.now))
	}
	return state
}

// announce sends the state of a class to every node whose link has capacity to spare.
func (t *classStates) announce(id uint64) {
	if t.now-t.announcedSince >= int64(time.Second) {
		t.announced, t.announcedSince = 0, t.now
	}
	t.announced++
	//mutant:class-announced set true
	if t.announced > maxAnnouncements {
		return
	}
	state := t.describeState(id)
	for _, p := range t.peers {
		if p != t.self && p.link.Backlog() < backlogBusy {
			state.Code(t.begin(wire.KindClassState))
			t.enqueue(p)
		}
	}
}

func (t *classStates) mergeClassState(in *wire.ClassState) {
	if in.Overloaded == 0 && in.Flooded == 0 {
		return
	}
	if s := t.open(in.ID, maxClassStates); s != nil {
		s.overloadedUntil = max(s.overloadedUntil, t.now+int64(in.Overloaded))
		s.floodedUntil = max(s.floodedUntil, t.now+int64(in.Flooded))
	}
}
