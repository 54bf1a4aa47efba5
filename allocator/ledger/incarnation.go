package ledger

import "errors"

// IncarnationRandomBits is how much of an incarnation is random. With the millisecond,
// that keeps the lives of a node distinct (rule "unique-life").
const IncarnationRandomBits = 21

// NewIncarnation makes the incarnation of a life that starts at wall-clock time
// bootMillis (ms since 1970, up to the year 2109): the time in the high bits, so
// that lives rise in order, and 21 bits of random. Uniqueness is needed for
// safety. A clock that was set back does no harm as long as the disk or the witnesses
// know the former life: the node then starts again above it.
func NewIncarnation(bootMillis uint64, random uint32) uint64 {
	const timeBits = 63 - IncarnationRandomBits
	t := bootMillis & (1<<timeBits - 1)
	return max(1, t<<IncarnationRandomBits|uint64(random)>>(32-IncarnationRandomBits))
}

// IncarnationAbove is NewIncarnation raised above floor, the highest incarnation
// known of the name: for a restart after the clock was set back, or after the
// own name was seen higher. It fails only when floor leaves no room.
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
