package bucket

// Reading the clock is the most expensive part of a decision. With Config.Coarse, a core
// reads it for only one in eight leased units.
//
// The other seven may be spent any time after their segment has ended. No rate is exceeded,
// since they were charged in advance. No burst is exceeded, since the buckets of later
// segments are smaller by that much. If a later bucket is too small for this, every
// decision reads the clock.

// clocklessMax is the maximum number of units that a lease pays between two clock readings. It is
// one less than a power of two, so that the low bits of the lease's remainder count them.
const clocklessMax = 7

// Prepaid admits and counts a request from this core's leased tokens, without reading the clock.
// False is not a refusal.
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

// spendClockless is Spend without a timestamp.
func (c *Stripe) spendClockless(g *Group, cost int64) bool {
	w := c.lease.Load()
	return uint64(cost-1) < w&c.clockless.Load() && c.seg.Load() == g.seg.Load() && c.Pay(w, cost)
}

// shrinkForPrepaid shrinks the buckets by the units that an earlier segment's leases may still pay
// without reading the clock.
func (s *segment) shrinkForPrepaid(cores int) {
	margin := uint64(clocklessMax * Unit * int64(cores))
	for k := range len(s.lines) - 1 {
		if ln := &s.lines[1+k]; ln.possibleLease > 0 {
			ln.cap -= margin
			s.lines[0].cap -= margin
		}
	}
}

// shrunkAfter reports whether shrinkForPrepaid applies to class k in every segment after s.
func (s *segment) shrunkAfter(k int) bool {
	for ; s.next != nil; s = s.next {
		if s.next.lines[1+k].possibleLease == 0 {
			return false
		}
	}
	for i := range s.rest { // steps without a segment yet are safe only if their rates are unchanged
		if st := &s.rest[i]; st.Total != s.lines[0].rate || st.Classes[k] != s.lines[1+k].rate {
			return false
		}
	}
	return true
}
