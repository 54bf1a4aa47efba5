package queue

import (
	"cmp"
	"slices"
)

// turn is the right to attempt admission against limits that several lanes share. It rotates among
// tenants by self-clocked fair queueing (Golestani, 1994). The tag of a lane's first call is its
// cost plus the later of the virtual clock and its tenant's last tag. The lowest tag goes next, and
// the virtual clock is the tag of the current holder.
type turn struct {
	lanes  int
	holder *lane   // nil only if no lane contends
	next   []*lane // ordered by tag, then by arrival
	clock  int64
	last   map[uint64]int64 // each tenant's last finish tag; kept only while it is ahead of the virtual clock
}

// turnKey returns the key under which lanes (FIFO queues) that wait for the same shared limits are
// grouped. The lanes of one group attempt admission one at a time.
func (l LaneKey) turnKey() LaneKey {
	if l.PoolIsFair {
		return LaneKey{Pool: l.Pool, Tenant: l.Tenant, PoolIsFair: true, Large: l.Large}
	}
	return LaneKey{Pool: l.Pool, Large: l.Large}
}

func (q *Queue) joinTurnLocked(of LaneKey) *turn {
	t := q.turns[of.turnKey()]
	if t == nil {
		t = &turn{last: map[uint64]int64{}}
		q.turns[of.turnKey()] = t
	}
	t.lanes++
	return t
}

func (q *Queue) leaveTurnLocked(of LaneKey) {
	t := q.turns[of.turnKey()]
	if t.lanes--; t.lanes == 0 {
		delete(q.turns, of.turnKey())
	}
}

// setShortLocked sets whether the calls in lane l count as waiting for limits that they share with
// other tenants.
func (q *Queue) setShortLocked(l *lane, short bool) {
	if l.short == short {
		return
	}
	pool := l.head().Pool
	l.short = short
	if short {
		q.short[pool] += l.calls.Len()
	} else if q.short[pool] -= l.calls.Len(); q.short[pool] == 0 {
		delete(q.short, pool)
	}
}

// contendLocked gives lane l the turn (the exclusive right to attempt admission against its shared
// limits) if no lane holds it, and otherwise queues l for the turn.
func (q *Queue) contendLocked(l *lane) {
	if l.contends {
		return
	}
	l.contends = true
	q.contending++
	q.setShortLocked(l, true)
	if t := l.turn; t.holder == nil {
		t.holder = l
		t.clock = 0
		l.tag = 0
		clear(t.last)
	} else {
		t.enqueue(l)
	}
}

// withdrawLocked removes a lane from the queue for the turn (the right to attempt admission). If
// the lane holds the turn, it passes the turn to the next lane.
func (q *Queue) withdrawLocked(l *lane) {
	q.setShortLocked(l, false)
	if !l.contends {
		return
	}
	t, w := l.turn, l.head()
	l.contends = false
	q.contending--
	if t.last[w.Tenant] == l.tag {
		delete(t.last, w.Tenant)
	}
	if t.holder == l {
		t.pass()
	} else {
		t.next = slices.DeleteFunc(t.next, func(other *lane) bool { return other == l })
	}
}

func (t *turn) enqueue(l *lane) {
	w := l.head()
	l.tag = max(t.clock, t.last[w.Tenant]) + w.Cost
	t.last[w.Tenant] = l.tag
	at, _ := slices.BinarySearchFunc(t.next, l.tag+1, func(other *lane, tag int64) int { return cmp.Compare(other.tag, tag) })
	t.next = slices.Insert(t.next, at, l)
}

func (t *turn) pass() {
	t.holder = nil
	if len(t.next) > 0 {
		t.holder, t.clock = t.next[0], t.next[0].tag
		t.next = slices.Delete(t.next, 0, 1)
		t.holder.head().signal()
	}
}
