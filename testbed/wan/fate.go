//go:build linux

package wan

import (
	"math/bits"

	"github.com/subak-io/subak/internal/sim"
)

const million = 1_000_000

// fate is what becomes of a packet when it enters a link.
type fate uint8

const (
	passed fate = iota
	lost
	blocked
)

// plan is the fate of one packet: if it passed, when it is due (ns on the clock
// of now).
type plan struct {
	fate fate
	due  int64
}

// link is one ordered pair of hosts: what plan remembers from packet to packet.
type link struct {
	key    uint64 // of its chances
	number uint64 // of packets that entered, whatever their fate
	rule   Rule   // last in force; last belongs to it
	last   int64  // when the latest packet is due
}

// newLink is a fresh link. Its chances depend on the seed and the pair only.
func newLink(seed uint64, src, dst int) link {
	return link{key: mix(mix(seed) + uint64(src)<<32 + uint64(dst))}
}

// plan decides the fate of a packet that enters at now. The random
// draws depend only on the link's key and the packet's number.
func (l *link) plan(r *Rule, now int64) plan {
	number := l.number
	l.number++
	if l.rule != *r {
		// A new rule is a new wire: nothing waits for what the old one carries.
		l.rule, l.last = *r, 0
	}
	if r.Block {
		return plan{fate: blocked}
	}
	if chance(l.draw(number, 0), r.Loss) {
		return plan{fate: lost}
	}
	l.last = max(l.last, now, now+int64(r.Delay)+spread(l.draw(number, 1), int64(r.Jitter)))
	return plan{due: l.last}
}

// draw returns one of a packet's four independent uniform values. SplitMix64 can compute
// any value of its sequence directly.
// Source: Steele, Lea, Flood, "Fast splittable pseudorandom number generators".
func (l *link) draw(number uint64, which uint64) uint64 {
	return mix(l.key + (4*number+which)*0x9e3779b97f4a7c15)
}

// mix is the output function of SplitMix64.
func mix(z uint64) uint64 { return new(sim.NewRand(z)).Uint64() }

// chance is true for ppm of a million draws.
func chance(draw uint64, ppm int64) bool {
	part, _ := bits.Mul64(draw, million)
	return int64(part) < ppm
}

// spread turns a draw into one of -width..+width.
func spread(draw uint64, width int64) int64 {
	part, _ := bits.Mul64(draw, uint64(2*width+1))
	return int64(part) - width
}
