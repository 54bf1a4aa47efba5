package wire

import (
	"encoding/binary"
	"math"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// A call to a key's owner codes dozens of integers. The msgpack library passes each through an
// io.Reader or io.Writer, which took a twentieth of a busy node's CPU time. These functions produce
// and accept the same bytes as its EncodeUint.

func appendUint(dst []byte, n uint64) []byte {
	switch {
	case n <= math.MaxInt8:
		return append(dst, byte(n))
	case n <= math.MaxUint8:
		return append(dst, msgpcode.Uint8, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(dst, msgpcode.Uint16), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, msgpcode.Uint32), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, msgpcode.Uint64), n)
}

// parseUint returns a size of 0 if b does not begin with a complete unsigned integer.
func parseUint(b []byte) (n uint64, size int) {
	switch {
	case len(b) >= 1 && b[0] <= math.MaxInt8:
		return uint64(b[0]), 1
	case len(b) >= 9 && b[0] == msgpcode.Uint64:
		return binary.BigEndian.Uint64(b[1:]), 9
	case len(b) >= 5 && b[0] == msgpcode.Uint32:
		return uint64(binary.BigEndian.Uint32(b[1:])), 5
	case len(b) >= 3 && b[0] == msgpcode.Uint16:
		return uint64(binary.BigEndian.Uint16(b[1:])), 3
	case len(b) >= 2 && b[0] == msgpcode.Uint8:
		return uint64(b[1]), 2
	}
	return 0, 0
}
