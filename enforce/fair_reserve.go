package enforce

import "sync/atomic"

// grade returns the lag from which a tenant counts as far behind.
func (f *Fair) grade(st *standing) int64 {
	return min(gradeStrides*max(f.front.stride.Load(), st.step), st.window/2)
}

// reserve returns the micro-units that a request must leave in a bucket of some size. It is
// below the full mark, so no token overflows while the request is refused.
//
// At the front, it is what the other tenants have needed in a round, and a little more. It
// falls to nearly nothing within the grade, and to nothing at the end of the window. A lead
// raises it, so that of two tenants beyond the front the nearer one goes first.
func (f *Fair) reserve(st *standing, size, need int64) int64 {
	room := size - need
	if room <= 0 || st.lag >= st.window {
		return 0
	}
	large := max(need, f.owner.shape.largest*unit)
	usual, least := f.usualMark(size, need)
	mark, grade := min(max(usual+f.front.trim.Load(), least), room-room/headroomParts), f.grade(st)
	if lead := -st.lag; lead > 0 {
		return mark + scale(min((room-mark)/leadSpareParts*(leadSpareParts-1), leadRequests*large), lead, lead+grade)
	}
	run := f.runReserve(st, mark)
	mark -= run
	return run + scale(mark-mark/tailParts, max(grade-st.lag, 0), grade) + scale(mark/tailParts, st.window-st.lag, st.window)
}

// usualMark returns the reserve at the front before it is trimmed, and its minimum.
func (f *Fair) usualMark(size, need int64) (usual, least int64) {
	room, large := max(size-need, 0), max(need, f.owner.shape.largest*unit)
	most := max(room/2, min(room-room/headroomParts, room-headroomRequests*need))
	least = min(max(room/reserveLeastParts, reserveRequests*large), most)
	return min(least+f.front.peak.Load()*unit, most), least
}

// plenty reports whether the buckets are so full that no reserve can refuse a request, and
// no claim is in force.
func (f *Fair) plenty(s *segment, dt int64, need uint64) bool {
	if c := &f.front.claim; c.key.Load() != 0 && s.t0+dt < c.until.Load() {
		return false
	}
	ln, cells := &s.lines[1+f.class], f.owner.cells
	need += ln.cap - ln.cap/fullParts
	return ln.has(&cells[1+f.class], dt, need) && s.lines[0].has(&cells[0], dt, need)
}

// payer returns the class whose bucket can pay for a request and keep the reserve: its own,
// else a lender. It returns -1 if there is none.
func (f *Fair) payer(st *standing, s *segment, now, need int64) int {
	l, dt := f.owner, max(now-s.t0, 0)
	budget := l.tokens(s, 0, dt)
	if min(l.tokens(s, 1+f.class, dt), budget) >= f.required(st, now, s.size(f.class), need) {
		return f.class
	}
	if l.borrows == nil || !l.borrows[f.class] {
		return -1
	}
	for k := len(l.lends) - 1; k >= 0; k-- {
		kept := int64(s.half(k))
		if k != f.class && l.lendsNow(k, now) && min(l.tokens(s, 1+k, dt), budget)-kept >= f.required(st, now, s.size(k)-kept, need) {
			return k
		}
	}
	return -1
}

// size returns the most micro-units that class k can spend at once.
func (s *segment) size(k int) int64 { return int64(min(s.lines[1+k].cap, s.lines[0].cap)) }

// required returns the micro-units that a bucket must contain for a request to pass.
func (f *Fair) required(st *standing, now, size, need int64) int64 {
	return need + max(f.reserve(st, size, need), f.front.claim.against(st, now))
}

// claim keeps the next tokens for one sender that was refused although it is far behind. It
// serves where a bucket is too small for a reserve: there, the tenant that asks most often
// would get every token.
type claim struct {
	key    atomic.Uint64 // of the sender; 0 if there is no claim
	tenant atomic.Uint64
	until  atomic.Int64
	need   atomic.Int64 // micro-units
	lag    atomic.Int64
	step   atomic.Int64
}

// against returns the micro-units that the claim keeps from a request.
func (c *claim) against(st *standing, now int64) int64 {
	if key := c.key.Load(); key == 0 || key == st.sender || now >= c.until.Load() || st.lag >= c.lag.Load() {
		return 0
	}
	return c.need.Load()
}

func (c *claim) isOf(key uint64, now int64) bool { return c.key.Load() == key && now < c.until.Load() }

// release ends the claim of a sender that was admitted.
func (c *claim) release(key uint64) {
	if c.key.Load() == key {
		c.key.CompareAndSwap(key, 0)
	}
}

// stakeClaim makes a claim for a refused request, if there is none. A claim that is never
// used wastes at most the request's cost, which its tenant is then charged.
func (f *Fair) stakeClaim(st *standing, now, cost int64) {
	c, s := &f.front.claim, f.owner.at(now)
	if cost*unit <= s.size(f.class)/holdParts {
		return
	}
	old := c.key.Load()
	if old != 0 && now < c.until.Load() {
		return
	}
	wait, mult := f.owner.RetryAfter(now, f.class, cost), s.lines[1+f.class].mult
	if wait >= NoToken || mult == 0 || !c.key.CompareAndSwap(old, st.sender) {
		return
	}
	if tag := f.tags.Find(c.tenant.Swap(st.key)); old != 0 && tag != nil {
		advance(&tag.Value, st.front, st.window, c.step.Load())
	}
	c.need.Store(cost * unit)
	c.lag.Store(st.lag)
	c.step.Store(st.step)
	c.until.Store(now + int64(wait) + min(timeFor(cost*unit, mult), holdGrace))
}
