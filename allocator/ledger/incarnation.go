package ledger

import "errors"

// IncarnationRandomBits is the number of random bits in an incarnation number. Together with the
// start time in milliseconds, they keep a node's incarnations distinct (rule "unique-incarnation").
const IncarnationRandomBits = 21

// NewIncarnation returns the incarnation number for a process that starts at wall-clock time
// bootMillis (ms since 1970, up to the year 2109). The high bits hold the time, so that the numbers
// increase, and the low 21 bits are random. Safety requires unique numbers. A clock that was set
// back does no harm as long as the state file or the peers have recorded the previous incarnation:
// the node then restarts with a higher number.
func NewIncarnation(bootMillis uint64, random uint32) uint64 {
	const timeBits = 63 - IncarnationRandomBits
	t := bootMillis & (1<<timeBits - 1)
	return max(1, t<<IncarnationRandomBits|uint64(random)>>(32-IncarnationRandomBits))
}

// IncarnationAbove is like NewIncarnation, but returns a number above floor, the highest known
// incarnation of this node. Use it after the clock was set back, or after a peer reported a higher
// incarnation of this node. It fails only if floor is too close to MaxIncarnation.
func IncarnationAbove(floor, bootMillis uint64, random uint32) (uint64, error) {
	if inc := NewIncarnation(bootMillis, random); inc > floor {
		return inc, nil
	}
	step := 1 + uint64(random)>>(32-IncarnationRandomBits)
	if floor > MaxIncarnation-step {
		return 0, errors.New("incarnations are used up")
	}
	return floor + step, nil
}
