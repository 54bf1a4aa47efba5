package bucket

// This file starts and ends the per-core token leases that stripe.go spends.

const (
	// The per-core leases of a class total at most 1/leaseShare of its bucket. With a lower value,
	// leases are refilled less often, but fewer tokens remain in the bucket that all cores share.
	leaseShare = 64
	// Per-core leases start only while the bucket is at least 1/leaseSpare full. With a higher
	// value, leases start and end more often.
	leaseSpare = 8
	// leaseMin and leaseMax bound the size of a lease, in units. A lease must cover at least
	// leaseCosts decisions.
	leaseMin, leaseMax, leaseCosts = 64, leftMask, 8

	// A core counts as busy with a class while it admits busyRun requests within busyRun x busyEach
	// nanoseconds. At that rate, avoiding contention is worth moving some of the bucket's tokens
	// into per-core leases.
	busyRun, busyEach = 1024, 1000
)

// leaseSize returns the size of one per-core lease of class k in units, or 0 if the bucket is too
// small.
func (sh shape) leaseSize(lines []line, k int) int64 {
	maximum := min(lines[1+k].cap, lines[0].cap/uint64(len(lines)-1)) / uint64(Unit)
	size := int64(maximum / leaseShare / uint64(sh.cores))
	if sh.cores == 1 || size < leaseMin || maximum/4 < uint64(sh.largest) {
		return 0
	}
	return min(size, leaseMax)
}

// refill takes cost, plus a new batch of tokens for this CPU core (a lease), from the buckets of
// the class and the budget. It fails if that would leave either bucket less than 1/leaseSpare full.
func (c *Stripe) refill(g *Group, s *segment, now int64, class int, cost int64) bool {
	ln, all := &s.lines[1+class], &s.lines[0]
	if ln.lease < leaseCosts*cost || now < s.t0 || !c.filling.CompareAndSwap(false, true) {
		return false
	}
	defer c.filling.Store(false)
	if c.seg.Load() == s && now < c.from.Load() {
		return false // now is stale: the lease's tokens were charged at a later time
	}
	left, of := c.end()
	if of != s { // the lease expired with its segment
		g.lost.Add(left)
		left = 0
	}
	need := uint64((ln.lease - left + cost) * Unit)
	ok := take(&g.spent[1+class].used, ln, now-s.t0, need, ln.spare())
	if ok && !take(&g.spent[0].used, all, now-s.t0, need, all.spare()) {
		g.untake(1+class, need)
		ok = false
	}
	if ok {
		left = ln.lease
	}
	if left > 0 {
		c.clockless.Store(uint32(ln.clockless))
		c.begin(s, now, left)
	}
	if g.seg.Load() == s {
		return ok
	}
	// The node's share changed in the meantime, and endLeases may have missed this lease. End the
	// lease here and drop its tokens, because a refund could add them to the buckets of the new
	// share.
	left, _ = c.end()
	g.lost.Add(left)
	if ok {
		g.giveBack(class, cost)
	}
	return false
}

// spare returns the minimum tokens that a bucket must hold before batches of its tokens are leased
// to CPU cores.
func (ln *line) spare() uint64 { return ln.cap / leaseSpare }

// leaseIfBusy checks, once every busyRun decisions, whether the class is busy enough for per-core
// token leases, and starts them if so.
func (c *Stripe) leaseIfBusy(g *Group, s *segment, now int64, class int, cost int64) {
	n := c.admitted.Load()
	if n-c.mark.Load() < busyRun*cost {
		return
	}
	c.mark.Store(n)
	ln, dt := &s.lines[1+class], max(now-s.t0, 0)
	if now-c.markedAt.Swap(now) > busyRun*busyEach || ln.possibleLease < leaseCosts*cost ||
		g.tokens(s, 1+class, dt) < int64(ln.spare()) || g.tokens(s, 0, dt) < int64(s.lines[0].spare()) {
		return
	}
	if g.setting.TryLock() { // if the lock is taken, the share is about to change
		g.changeLeases(now, 1<<class, 0)
		g.setting.Unlock()
	}
}

// recall ends the per-core leases of the classes in a bit set, and reports whether the caller
// should retry its decision. It returns false if g.setting is locked, because the lock's holder is
// about to end all leases.
func (g *Group) recall(now int64, s *segment, classes uint64) bool {
	return s.leased&classes != 0 && g.recallSlow(now, s, classes)
}

func (g *Group) recallSlow(now int64, s *segment, classes uint64) bool {
	if !g.setting.TryLock() {
		return false
	}
	defer g.setting.Unlock()
	if g.seg.Load() == s {
		g.changeLeases(now, 0, classes)
	}
	return true
}

// changeLeases turns leases on for the classes in more and off for those in less. g.setting
// must be held.
func (g *Group) changeLeases(now int64, more, less uint64) {
	var was uint64
	if s := g.seg.Load(); now < s.until {
		was = s.leased
	}
	s := g.endLeases(now)
	if set := (was | more) &^ less; set != 0 {
		g.seg.CompareAndSwap(s, s.withLeases(set, g.shape))
		g.changes.Add(1)
	}
}

// endLeases ends every per-core lease, refunds the tokens of the unexpired ones, and returns the
// current segment. g.setting must be held.
//
// Bucket sizes stay reduced until all leased tokens are back, so the total never exceeds the normal
// size. If the segment ends during the call, the next segment still starts on time, and tokens that
// come back after that are treated like a Refund.
func (g *Group) endLeases(now int64) *segment {
	for {
		s := g.advance(now)
		if s.leased == 0 {
			return s
		}
		ending := s.ending()
		if !g.seg.CompareAndSwap(s, ending) {
			continue
		}
		// Discard the overflow first. In the full-size buckets, it would replace the tokens that
		// the leases have paid.
		for b := range s.lines {
			take(&g.spent[b].used, &s.lines[b], max(now-s.t0, 0), 0, 0)
		}
		for i := range g.stripes {
			left, of := g.stripes[i].end()
			switch {
			case left == 0:
			case of == s:
				g.giveBack(i&(1<<g.shift-1), left)
			default: // the lease expired with its segment; drop its tokens, since the next segment may have smaller buckets
				g.lost.Add(left)
			}
		}
		again := *s.exact // a copy, so that readers who saw s.exact notice the change
		g.seg.CompareAndSwap(ending, &again)
		g.changes.Add(1)
	}
}

// withLeases returns a copy of s in which the classes in the bit set lease tokens to CPU cores. s
// itself must have no leases.
func (s *segment) withLeases(set uint64, sh shape) *segment {
	n := *s
	n.exact, n.lines = s, append([]line(nil), s.lines...)
	for k := range len(n.lines) - 1 {
		ln := &n.lines[1+k]
		if set>>k&1 == 0 || ln.possibleLease == 0 {
			continue
		}
		inLeases := uint64(ln.possibleLease*Unit) * uint64(sh.cores)
		ln.lease = ln.possibleLease
		if sh.coarse && s.shrunkAfter(k) {
			ln.clockless = clocklessMax
		}
		ln.cap -= inLeases
		n.lines[0].cap -= inLeases
		n.leased |= 1 << k
	}
	return &n
}

// ending returns a copy of s for use while per-core token leases are being taken back. The copy
// grants no leases, but keeps the bucket sizes that were reduced to make up for them.
func (s *segment) ending() *segment {
	n := *s
	n.exact = nil
	n.leased = 0
	n.lines = append([]line(nil), s.lines...)
	for b := range n.lines {
		n.lines[b].lease, n.lines[b].possibleLease = 0, 0
	}
	return &n
}

// inLeases returns the micro-units of bucket b that are leased to CPU cores.
func (g *Group) inLeases(s *segment, b int) (sum int64) {
	if s.leased == 0 {
		return 0
	}
	for i := range g.stripes {
		c := &g.stripes[i]
		if k := i & (1<<g.shift - 1); (b == 0 || b == 1+k) && c.seg.Load() == s {
			sum += int64(c.lease.Load()&leftMask) * Unit
		}
	}
	return sum
}
