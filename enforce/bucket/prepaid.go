package bucket

// Reading the clock is the most expensive part of a decision. With Config.Coarse, a core that
// spends leased tokens reads the clock for only one unit in eight.
//
// The other seven units may therefore be spent at any time, even after their segment (an interval
// of constant rates) has ended. No rate is exceeded, since the units were charged in advance. No
// burst is exceeded, since the buckets of later segments are smaller by seven units per core. If a
// later bucket is too small to shrink, every decision reads the clock.

// clocklessMax is the maximum number of leased units that a core spends between two clock readings.
// It is one less than a power of two, so that it can mask the lease's remaining units to give the
// number left until the next reading.
const clocklessMax = 7

// Prepaid admits and counts a request from this core's leased tokens, without reading the clock.
// False is not a refusal: the caller must then use the normal path.
func (g *Group) Prepaid(class int, cost int64) bool {
	if uint(class) >= uint(g.classes) {
		return false
	}
	core := ProcPin()
	ProcUnpin()
	return g.StripeOf(core, class).spendClockless(g, cost)
}

// Coarse reports whether Prepaid can ever succeed.
func (g *Group) Coarse() bool { return g.shape.coarse }

// spendClockless is Admit without a timestamp.
func (c *Stripe) spendClockless(g *Group, cost int64) bool {
	w := c.lease.Load()
	return uint64(cost-1) < w&uint64(c.clockless.Load()) && c.seg.Load() == g.seg.Load() && c.Pay(w, cost)
}

// shrinkForPrepaid reduces the bucket sizes by the tokens that CPU cores may still spend from
// leases of an earlier segment. A core can spend those few tokens late because it does not read the
// clock for every request (see clocklessMax).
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
	for i := range s.rest { // a future step that has no segment yet is known to be shrunk only if it has the same rates as s
		if st := &s.rest[i]; st.Total != s.lines[0].rate || st.Classes[k] != s.lines[1+k].rate {
			return false
		}
	}
	return true
}
