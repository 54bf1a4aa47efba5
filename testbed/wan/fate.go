//go:build linux

package wan

import (
	"math/bits"

	"github.com/subak-io/subak/internal/sim"
)

const million = 1_000_000

// fate says whether a link passes, loses or blocks a packet.
type fate uint8

const (
	passed fate = iota
	lost
	blocked
)

// plan is the fate of one packet and, if it passes, its delivery time in ns on the core's clock.
type plan struct {
	fate fate
	due  int64
}

// link is the state of one direction between two hosts.
type link struct {
	key    uint64 // seed of the link's random draws
	number uint64 // number of packets that entered, including dropped ones
	rule   Rule   // the rule in force when the field last was set
	last   int64  // when the latest packet is due
}

// newLink returns a link whose random draws depend only on the seed and the pair of hosts.
func newLink(seed uint64, src, dst int) link {
	return link{key: mix(mix(seed) + uint64(src)<<32 + uint64(dst))}
}

// plan decides the fate of a packet that enters at now. The random
// draws depend only on the link's key and the packet's number.
func (l *link) plan(r *Rule, now int64) plan {
	number := l.number
	l.number++
	if l.rule != *r {
		// After a rule change, new packets do not wait behind those delayed under the old rule.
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

// chance reports whether a uniform random draw falls within a probability of ppm millionths.
func chance(draw uint64, ppm int64) bool {
	part, _ := bits.Mul64(draw, million)
	return int64(part) < ppm
}

// spread maps a uniform random draw to the range -width..+width.
func spread(draw uint64, width int64) int64 {
	part, _ := bits.Mul64(draw, uint64(2*width+1))
	return int64(part) - width
}
