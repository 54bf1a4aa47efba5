package badinput

import (
	"bytes"
	"math"
	"math/rand/v2"

	"github.com/vmihailenco/msgpack/v5"
)

// kinds lists the gossip packet kinds whose first field after the header is a number, which is
// every kind except the lineage request. The last entries are kinds that the protocol does not
// define.
var kinds = [...]int{1, 2, 3, 4, 5, 7, 8, 9, 77, 1 << 40}

// invalidPacket returns a packet that every decoder must reject. It may be a corrupted copy of one
// of the real packets. root is the cluster identifier in packet headers.
func invalidPacket(rng *rand.Rand, real [][]byte, root uint32) (packet []byte, corrupted bool) {
	if len(real) > 0 && rng.IntN(2) == 0 {
		return corrupt(rng, real[rng.IntN(len(real))]), true
	}
	switch rng.IntN(4) {
	case 0:
		return noise(rng), false
	case 1:
		return bytes.Repeat([]byte{0xdd, 0xff, 0xff, 0xff, 0xff}, 1+rng.IntN(200)), false // arrays of 2^32-1 arrays
	case 2:
		return nil, false
	}
	return almostValid(rng, root), false
}

// noise returns random bytes that, unlike a valid packet, do not start with an array.
func noise(rng *rand.Rand) []byte {
	b := make([]byte, 1+rng.IntN(1199))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	b[0] &= 0x7f // a msgpack integer
	return b
}

// corrupt truncates a packet or appends bytes to it.
func corrupt(rng *rand.Rand, real []byte) []byte {
	if rng.IntN(2) == 0 {
		return bytes.Clone(real[:rng.IntN(len(real))])
	}
	return append(bytes.Clone(real), make([]byte, 1+rng.IntN(20))...)
}

// almostValid returns a packet with a valid header, followed by a field that is not a valid number.
func almostValid(rng *rand.Rand, root uint32) []byte {
	const format = 1 << 4 // wire format major version 1
	wrong := []any{nil, -1, math.NaN(), math.Inf(1), "one", []int{1}, map[string]int{"a": 1}, true, int64(math.MinInt64)}
	fields := []any{format, kinds[rng.IntN(len(kinds))], root, wrong[rng.IntN(len(wrong))]}
	for range rng.IntN(20) {
		fields = append(fields, wrong[rng.IntN(len(wrong))])
	}
	b, err := msgpack.Marshal(fields)
	if err != nil {
		return []byte{0xc1} // unreachable: all these values can be encoded
	}
	return b
}
