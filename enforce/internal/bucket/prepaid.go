package bucket

// Reading the clock is the most expensive part of a decision. With Config.Coarse, a core
// reads it for only one in eight leased units.
//
// The other seven may be spent any time after their segment has ended. No rate is exceeded,
// since they were charged in advance. No burst is exceeded, since the buckets of later
// segments are smaller by that much. If a later bucket is too small for this, every
// decision reads the clock.

// clocklessMax is how many units a lease pays at most between two readings: one less
// than a power of two, so that the low bits of what is left count them.
const clocklessMax = 7

// Prepaid admits and counts a request from this core's leased tokens, without a reading. False
// is not a refusal.
func (g *Group) Prepaid(class int, cost int64) bool {
	if uint(class) >= uint(g.classes) {
		return false
	}
	core := ProcPin()
	ProcUnpin()
	c := g.StripeOf(core, class)
	if !c.spendClockless(g, cost) {
		return false
	}
	c.admitted.Add(cost)
	return true
}

// Coarse reports whether Prepaid can ever succeed.
func (g *Group) Coarse() bool { return g.shape.coarse }

// spendClockless is Spend without a reading.
func (c *Stripe) spendClockless(g *Group, cost int64) bool {
	w := c.lease.Load()
	return uint64(cost-1) < w&c.clockless.Load() && c.seg.Load() == g.seg.Load() && c.Pay(w, cost)
}

// shrinkForPrepaid shrinks the buckets by the units that an earlier segment's leases may still
// pay.
func (s *segment) shrinkForPrepaid(cores int) {
	margin := uint64(clocklessMax * Unit * int64(cores))
	for k := range len(s.lines) - 1 {
		if ln := &s.lines[1+k]; ln.possibleLease > 0 {
			ln.cap -= margin
			s.lines[0].cap -= margin
		}
	}
}

// shrunkAfter reports whether every segment after s leaves room for class k.
func (s *segment) shrunkAfter(k int) bool {
	for ; s.next != nil; s = s.next {
		if s.next.lines[1+k].possibleLease == 0 {
			return false
		}
	}
	for i := range s.rest { // steps that have no segment yet: more of the same, or unknown
		if st := &s.rest[i]; st.Total != s.lines[0].rate || st.Classes[k] != s.lines[1+k].rate {
			return false
		}
	}
	return true
}
