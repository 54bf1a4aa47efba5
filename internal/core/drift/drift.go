// Package drift detects, from ordinary gossip rows, that a peer's lease clock runs too fast or too
// slow for loans to be safe. Package core then stops trading capacity with that peer.
//
// # Model
//
// A row carries its publisher's clock reading C, and names the newest of our rows that the
// publisher had received. That row left here at reading P of our clock, and the peer's row arrived
// here at reading R. By causality the peer read C at a time between P and R, however long any
// packet was delayed or relayed. Two such observations bound the rate of the peer's clock in terms
// of ours:
//
//	(C2-C1) / (R2-P1)  <=  rate  <=  (C2-C1) / (P2-R1)
//
// Loans are safe while the rate is between 1/(1+eps) and 1+eps (rule "drift-margin"). A lower bound
// above that range, or an upper bound below it, is proof, so no delay can cause a false alarm. A
// proof takes about (round trip + the peer's wait for its next row) / (deviation - eps). With a
// round trip of 282 ms, a tick of 200 ms and an eps of 1 %, a drift of 2 % is proven within 50 s.
// Until then, a borrower with a slow clock that loses contact with its lender can use a loan for
// (deviation - eps) x term past its expiry: 30 ms at a drift of 2 % and a term of 3 s.
//
// A clock that stopped for a while, as in a paused virtual machine, is detected with the first row
// afterwards.
//
// # Units
//
// This node's readings are nanoseconds of the lease clock. The peer's are milliseconds modulo 2^32,
// as rows carry them. Deviations are parts per million: 10,000 means that the peer's clock gains 10
// ms in each of our seconds.
//
// # Bounds and concurrency
//
// The detector uses half a kilobyte per peer and 32 multiplications per row, whatever the row
// contains. Decisions use integers only. A Detector is not safe for concurrent use.
package drift

import (
	"math"
	"time"
)

const (
	// A peer's history is kept in this many slots. Older observations affect neither bounds
	// nor alarms.
	slots    = 8
	slotSpan = int64(75 * time.Second)
	// slack is the maximum measurement error in the difference of two clock readings, in
	// nanoseconds. It allows 2 ms for rounding (readings are rounded down, and zero is sent as one
	// less), and 1 ms for each of the two clocks, which may notice a system suspend late.
	slack = 4_000_000
	// alarmLinger is how long an alarm lasts after the last proof of drift, so that it does not
	// flap.
	alarmLinger = int64(time.Minute)
	// clockMax caps the difference between two readings of a peer's clock, in nanoseconds, so that
	// no product overflows. The cap is longer than the history that is kept.
	clockMax = 1 << 42
	million  = 1_000_000
)

// Verdict states whether a peer's clock has been proven to drift.
type Verdict uint8

// The verdicts.
const (
	Within Verdict = iota // no drift beyond eps has been proven
	Fast                  // the peer's clock gains more than eps on ours
	Slow                  // the peer's clock loses more than eps
)

// String returns a stable word for logs and metric labels.
func (v Verdict) String() string {
	switch v {
	case Fast:
		return "fast"
	case Slow:
		return "slow"
	default:
		return "within"
	}
}

// Observation holds the timing of a peer's row that carries a clock reading and acknowledges a row
// of this node.
type Observation struct {
	Peer  int    // the peer's index in the ledger's directory
	Inc   uint64 // the peer's incarnation: a new one may have another clock
	Clock uint32 // as in the row: milliseconds modulo 2^32, 0 for absent
	// Sent is our clock just before we sent the row that the peer acknowledges. Merged is our clock
	// just after the peer's row arrived.
	Sent, Merged int64
}

// Bounds holds the proven bounds on the rate of a peer's clock.
type Bounds struct {
	// LowPPM and HighPPM bound how much the peer's clock gained on ours,
	// on average. NoLow and NoHigh mean that nothing is known yet.
	LowPPM, HighPPM int64
	Verdict         Verdict
}

// The values of LowPPM and HighPPM while no bound is known.
const (
	NoLow  = math.MinInt64
	NoHigh = math.MaxInt64
)

// Detector watches the clocks of all peers.
type Detector struct {
	epsPPM int64
	peers  []peer
}

// New returns a detector for leases that allow for eps, in parts per million (0
// to 1,000,000).
func New(epsPPM int64) *Detector { return &Detector{epsPPM: min(max(epsPPM, 0), million)} }

type peer struct {
	inc    uint64
	last   uint32 // the peer's newest clock reading, as sent
	clock  int64  // the same in nanoseconds, without the modulus
	newest int64  // our clock when that reading arrived
	final  slot   // contains only the newest observation
	slots  [slots]slot
	used   int // slots in use, oldest first

	verdict Verdict
	proven  int64 // time of the latest proof
}

// slot keeps two observations from one period of slotSpan: those that give the tightest bounds if
// the two clocks run at nearly the same rate.
type slot struct {
	start int64
	// The peer's clock showed after.clock no earlier than after.at on our clock, and showed
	// before.clock no later than before.at. Of the period's observations, after has the smallest
	// value of clock minus at, and before has the largest.
	after, before point
}

type point struct{ at, clock int64 }

func (p point) lead() int64 { return p.clock - p.at }

// Observe records an observation, and reports whether the verdict on the peer changed. Each peer's
// observations must be passed in the order of its rows. An observation that is impossible or has no
// clock reading is ignored.
func (d *Detector) Observe(o Observation) (changed bool) {
	if o.Clock == 0 || o.Peer < 0 || o.Sent > o.Merged || o.Merged-o.Sent > slots*slotSpan {
		return false
	}
	for o.Peer >= len(d.peers) {
		d.peers = append(d.peers, peer{})
	}
	p := &d.peers[o.Peer]
	was := p.verdictAt(o.Merged)
	if p.inc != o.Inc || o.Merged-p.newest > slots*slotSpan {
		*p = peer{inc: o.Inc, last: o.Clock}
	}
	p.clock += int64(int32(o.Clock-p.last)) * million
	p.last, p.newest = o.Clock, o.Merged
	after, before := point{o.Sent, p.clock}, point{o.Merged, p.clock}
	d.check(p, o.Merged, after, before)
	p.keep(o.Merged, after, before)
	p.final = slot{o.Merged, after, before}
	return p.verdictAt(o.Merged) != was
}

// check compares a new observation with the stored ones, and updates the verdict.
func (d *Detector) check(p *peer, now int64, after, before point) {
	for i := range p.used {
		s := &p.slots[i]
		v := Within
		if gained, span := minGain(s.after, before); gained*million > span*d.epsPPM {
			v = Fast
		}
		if gained, span := maxGain(s.before, after); span > 0 && (gained+span)*(million+d.epsPPM) < span*million {
			v = Slow
		}
		if v == Within {
			continue
		}
		p.verdict, p.proven = v, now
	}
}

// minGain compares two readings of the peer's clock, taken no earlier than from.at and no later than
// to.at on our clock. It returns a lower bound on how much the peer's clock gained on ours, and the
// longest time that can have passed between the readings.
func minGain(from, to point) (gained, span int64) {
	span = to.at - from.at
	return clamp(to.clock-from.clock-slack) - span, span
}

// maxGain returns an upper bound on how much the peer's clock gained on ours, and the shortest
// possible interval on our clock. The peer took its readings at or before from.at, and at or after
// to.at. The bound is meaningless unless span is positive.
func maxGain(from, to point) (gained, span int64) {
	span = to.at - from.at
	return clamp(to.clock-from.clock+slack) - span, span
}

func clamp(x int64) int64 { return min(max(x, -clockMax), clockMax) }

// keep puts an observation into the newest slot, or into a new one.
func (p *peer) keep(now int64, after, before point) {
	if p.used > 0 && now-p.slots[p.used-1].start < slotSpan {
		s := &p.slots[p.used-1]
		if after.lead() < s.after.lead() {
			s.after = after
		}
		if before.lead() > s.before.lead() {
			s.before = before
		}
		return
	}
	old := 0
	for old < p.used && (p.used-old == slots || now-p.slots[old].start > slots*slotSpan) {
		old++
	}
	p.used = copy(p.slots[:], p.slots[old:p.used])
	p.slots[p.used] = slot{now, after, before}
	p.used++
}

func (p *peer) verdictAt(now int64) Verdict {
	if now-p.proven > alarmLinger {
		return Within
	}
	return p.verdict
}

// Verdict returns the present verdict on a peer's clock.
func (d *Detector) Verdict(now int64, id int) Verdict {
	if id < 0 || id >= len(d.peers) {
		return Within
	}
	return d.peers[id].verdictAt(now)
}

// Bounds returns the narrowest known bounds on the peer's clock rate over the last ten minutes, and
// the verdict. If the rate changed in that time, the low bound may exceed the high one, since each
// applies to a different interval.
func (d *Detector) Bounds(now int64, id int) Bounds {
	b := Bounds{LowPPM: NoLow, HighPPM: NoHigh}
	if id < 0 || id >= len(d.peers) {
		return b
	}
	p := &d.peers[id]
	b.Verdict = p.verdictAt(now)
	for i := range p.used {
		for j := i; j <= p.used; j++ {
			from, to := &p.slots[i], &p.final
			if j < p.used {
				to = &p.slots[j]
			}
			if gained, span := minGain(from.after, to.before); span > 0 {
				b.LowPPM = max(b.LowPPM, floor(gained*million, span))
			}
			if gained, span := maxGain(from.before, to.after); span > 0 {
				b.HighPPM = min(b.HighPPM, -floor(-gained*million, span))
			}
		}
	}
	return b
}

// floor divides by a positive number, rounding down.
func floor(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}
