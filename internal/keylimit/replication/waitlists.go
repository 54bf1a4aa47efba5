package replication

import (
	"container/list"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Each node has its own queue of the calls that wait for a key. The owner's queue would win every race
// for new units. So the nodes send each other the ages and costs of their queued calls (a waitlist), and
// a call leaves as many units as the older calls at other nodes need.
//
// A waitlist only delays calls, and grants nothing. If one is lost or outdated, the order suffers, but no
// bound does. An age is too low by the delay of its message, so two calls never wait for each other.

const (
	// Every node gets a waitlist once per waitlistRefresh. The nodes that have sent one for the same key
	// also get each change.
	waitlistRefresh = int64(time.Second)
	// waitlistTTL is how long a peer's waitlist, and the outcome of a lane's attempt, stay valid. A lane
	// makes an attempt at least once a second.
	waitlistTTL = int64(2500 * time.Millisecond)
	// maxWaitlists bounds the keys with a waitlist. The calls of further keys have no order between nodes.
	maxWaitlists = 1 << 12
	// maxListedCalls is the number of a key's oldest calls that a waitlist covers.
	maxListedCalls = 1 << 10
	// minPace is the time that a node needs to admit a queued call, apart from round trips.
	minPace = 200 * time.Microsecond
	// A turn for a distant node leaves the limit unused for about that node's pace. Such turns are
	// turnSpacing paces apart, so that they cost about a tenth of the limit at most.
	turnSpacing = 8
	// maxUnserved bounds wire.Waitlist.Unserved.
	maxUnserved = time.Hour
)

// waitlists is this node's role for queued calls.
type waitlists struct {
	*cluster
	byID    map[uint64]*waitlist
	all     []*waitlist // in a deterministic order
	changed []*waitlist
	lanes   map[uint64]*lane
	filter  [maxWaitlists]atomic.Int32 // counts the waitlists by a hash of their ID, for readers without the lock
}

// waitlist holds the queued calls of one key.
type waitlist struct {
	id        uint64
	strict    bool
	own       list.List // of listedCall, oldest first
	peers     []peerWaitlist
	isChanged bool  // it is in waitlists.changed
	sendUntil int64 // until this time, peers may have a copy with calls in it
	refreshAt int64
	servedAt  int64 // when this node last admitted one of the calls
}

type peerWaitlist struct {
	wire.Waitlist
	from     *peer
	session  uint64
	received int64
}

func (p *peerWaitlist) valid(now int64) bool {
	return p.session == p.from.session && now-p.received < waitlistTTL
}

// PeersMayWait returns false only if Ahead would find no call for the key. It may be called concurrently.
func (ws *waitlists) PeersMayWait(id uint64) bool { return ws.filterOf(id).Load() > 0 }

func (ws *waitlists) filterOf(id uint64) *atomic.Int32 { return &ws.filter[mix(id)%maxWaitlists] }

// Ahead returns the calls that other nodes have queued for a key before p, and their cost. p is nil for a
// call that is not queued yet. The horizon is the time for which units can stay unused without a loss.
func (ws *waitlists) Ahead(now int64, id uint64, p *Place, horizon time.Duration) (calls, units int64) {
	w, since := ws.byID[id], now
	if w == nil {
		return 0, 0
	}
	if p != nil {
		since = p.lane.since()
	}
	for i := range w.peers {
		other := &w.peers[i]
		if !other.valid(now) || other.from.silent {
			continue
		}
		if older := other.before(since); older.Calls > 0 {
			n := min(older.Calls, other.turns(now, horizon, len(w.peers)))
			calls += n
			units += wide.MulDiv(older.Units, n, older.Calls, count.MaxLimit)
		}
	}
	return calls, units
}

// turns returns the number of the peer's calls for which units are left: those that it can admit within the
// horizon. So that a peer which is too distant for that does not starve, it gets a single turn at intervals.
// These grow with the number of peers that wait, which keeps the total loss constant.
func (p *peerWaitlist) turns(now int64, horizon time.Duration, peers int) int64 {
	pace := max(p.Pace, minPace)
	if pace <= horizon {
		return int64(horizon / pace)
	}
	unserved := p.Unserved + time.Duration(now-p.received)
	if int64(unserved/pace) >= turnSpacing*int64(peers) {
		return 1
	}
	return 0
}

// before returns the last mark whose calls were all queued before the given time.
func (p *peerWaitlist) before(since int64) (last wire.WaitMark) {
	for _, mark := range p.Marks {
		if p.received-int64(mark.Age) < since {
			last = mark
		}
	}
	return last
}

// open returns a key's waitlist, or nil if there is no space for it.
func (ws *waitlists) open(id uint64) *waitlist {
	w := ws.byID[id]
	if w == nil && len(ws.all) < maxWaitlists {
		w = &waitlist{id: id, servedAt: ws.now - int64(maxUnserved)}
		ws.byID[id] = w
		ws.all = append(ws.all, w)
		ws.filterOf(id).Add(1)
	}
	return w
}

func (ws *waitlists) markChanged(w *waitlist) {
	if w != nil && !w.isChanged {
		w.isChanged = true
		ws.changed = append(ws.changed, w)
	}
}

func (ws *waitlists) handle(from *peer, in *wire.Waitlist) {
	w := ws.open(in.ID)
	if w == nil {
		return
	}
	latest := peerWaitlist{*in, from, from.session, ws.now}
	switch i := w.indexOf(from); {
	case i < 0:
		w.peers = append(w.peers, latest)
		ws.markChanged(w) // the peer has not been getting the changes
	case !w.peers[i].valid(ws.now) || in.Number > w.peers[i].Number:
		w.peers[i] = latest
	}
}

func (w *waitlist) indexOf(p *peer) int {
	return slices.IndexFunc(w.peers, func(other peerWaitlist) bool { return other.from == p })
}

// sendChanged queues the waitlists that have changed, or are due for a refresh.
func (ws *waitlists) sendChanged() {
	for _, w := range ws.changed {
		w.isChanged = false
		if len(w.peers) > 0 || ws.now >= w.refreshAt {
			ws.send(w)
		}
	}
	clear(ws.changed)
	ws.changed = ws.changed[:0]
}

func (ws *waitlists) send(w *waitlist) {
	marks := w.marks(ws.now)
	if len(marks) > 0 {
		w.sendUntil = ws.now + waitlistTTL
	} else if ws.now >= w.sendUntil {
		return
	}
	toAll := ws.now >= w.refreshAt
	if toAll {
		w.refreshAt = ws.now + waitlistRefresh
	}
	var recipients []*peer
	for _, p := range ws.peers {
		canReceive := p != ws.self && p.link.Backlog() < backlogBusy
		// Between refreshes, only the peers with a waitlist for the same key get the changes.
		if canReceive && (toAll || w.indexOf(p) >= 0) {
			recipients = append(recipients, p)
		}
	}
	unserved := min(time.Duration(ws.now-w.servedAt), maxUnserved)
	item := wire.Waitlist{ID: w.id, Number: ws.number(), Pace: ws.pace(w), Unserved: unserved, Marks: marks}
	item.Code(ws.begin(wire.KindWaitlist))
	ws.enqueue(recipients...)
}

// marks describes the calls that wait for this key, and not for another limit. The first calls get a
// mark each, and later marks are a quarter apart.
func (w *waitlist) marks(now int64) (marks []wire.WaitMark) {
	var sum wire.WaitMark
	var covered int64 // the calls that the last mark may include
	for e, n := w.own.Front(), 0; e != nil && n < maxListedCalls; e, n = e.Next(), n+1 {
		call := e.Value.(listedCall)
		if !call.lane.waitsFor(now, w.id) {
			continue
		}
		sum = wire.WaitMark{Age: time.Duration(now - call.since), Calls: sum.Calls + 1, Units: min(sum.Units+call.cost, count.MaxLimit)}
		if sum.Calls > covered && len(marks) < wire.MaxWaitMarks {
			covered += max(1, covered/4)
			marks = append(marks, sum)
		} else {
			marks[len(marks)-1] = sum
		}
	}
	return marks
}

// pace returns the time that this node needs for each call of a key, since a lane admits one at a time.
func (ws *waitlists) pace(w *waitlist) time.Duration {
	owner, _ := ws.route(w.id)
	var toOwner, toVoters int64
	for _, p := range ws.peers {
		if p == ws.self || !p.live {
			continue
		}
		if p == owner {
			toOwner = p.link.RTT()
		}
		if w.strict {
			toVoters = max(toVoters, p.link.RTT())
		}
	}
	return minPace + time.Duration(toOwner+toVoters)
}

func (ws *waitlists) tick() {
	ws.all = slices.DeleteFunc(ws.all, func(w *waitlist) bool {
		w.peers = slices.DeleteFunc(w.peers, func(p peerWaitlist) bool { return !p.valid(ws.now) })
		published := ws.now < w.sendUntil
		if published && ws.now >= w.refreshAt {
			ws.markChanged(w)
		}
		unused := !published && w.own.Len() == 0 && len(w.peers) == 0
		if unused {
			delete(ws.byID, w.id)
			ws.filterOf(w.id).Add(-1)
		}
		return unused
	})
}
