package queue

import (
	"cmp"
	"slices"
)

// turn is the right to look for what some lines share. It goes round the tenants by self-clocked
// fair queueing (Golestani, 1994): a head's tag is its cost added to the later of the clock and its
// tenant's last tag, the lowest tag is next, and the clock is the tag of the holder.
type turn struct {
	lanes  int
	holder *lane   // nil only if no line contends
	next   []*lane // by tag, and then as they came
	clock  int64
	last   map[uint64]int64 // by tenant, while it is ahead of the clock
}

// turnKey returns what the lines of one turn have in common.
func (l Line) turnKey() Line {
	if l.Apart {
		return Line{Pool: l.Pool, Tenant: l.Tenant, Apart: true, Large: l.Large}
	}
	return Line{Pool: l.Pool, Large: l.Large}
}

func (r *Room) joinTurnLocked(of Line) *turn {
	t := r.turns[of.turnKey()]
	if t == nil {
		t = &turn{last: map[uint64]int64{}}
		r.turns[of.turnKey()] = t
	}
	t.lanes++
	return t
}

func (r *Room) leaveTurnLocked(of Line) {
	t := r.turns[of.turnKey()]
	if t.lanes--; t.lanes == 0 {
		delete(r.turns, of.turnKey())
	}
}

// setShortLocked says whether a line's calls count as short of their pool.
func (r *Room) setShortLocked(l *lane, short bool) {
	if l.short == short {
		return
	}
	pool := l.head().Pool
	if l.short = short; short {
		r.short[pool] += l.calls.Len()
	} else if r.short[pool] -= l.calls.Len(); r.short[pool] == 0 {
		delete(r.short, pool)
	}
}

// contendLocked makes a line wait for the turn, or gives it the turn if nobody has it.
func (r *Room) contendLocked(l *lane) {
	if l.contends {
		return
	}
	l.contends = true
	r.setShortLocked(l, true)
	if t := l.turn; t.holder == nil {
		t.holder, t.clock, l.tag = l, 0, 0
		clear(t.last)
	} else {
		t.enqueue(l)
	}
}

// withdrawLocked ends a line's contention, and passes the turn on if it has it.
func (r *Room) withdrawLocked(l *lane) {
	if r.setShortLocked(l, false); !l.contends {
		return
	}
	t, w := l.turn, l.head()
	l.contends = false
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
	if t.holder = nil; len(t.next) > 0 {
		t.holder, t.clock = t.next[0], t.next[0].tag
		t.next = slices.Delete(t.next, 0, 1)
		t.holder.head().signal()
	}
}
