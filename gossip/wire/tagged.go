package wire

import (
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/subak-io/subak/allocator/ledger"
)

// writeTagged writes a row's extension fields as a msgpack str. Using str rather than bin lets the
// decoder tell them from the preceding pressure field, which is a bin and can therefore be omitted.
// A short str also has a header of only one byte.
func (e *Encoder) writeTagged(t ledger.Tagged) {
	switch n := len(t); {
	case n <= int(msgpcode.FixedStrMask):
		e.buf.WriteByte(msgpcode.FixedStrLow | byte(n))
	case n < 1<<8:
		e.buf.Write([]byte{msgpcode.Str8, byte(n)})
	default: // 16 bits of length are enough, because a longer value would exceed the maximum packet size
		e.buf.Write([]byte{msgpcode.Str16, byte(n >> 8), byte(n)})
	}
	e.buf.Write(t)
}

// tagged reads the next field if it is a str, without copying it.
func (r *reader) tagged() (b []byte, ok bool) {
	if r.left() == 0 || !msgpcode.IsString(r.b[r.i]) {
		return nil, false
	}
	c := r.code("tagged")
	n := uint64(c & msgpcode.FixedStrMask)
	if c >= msgpcode.Str8 {
		n = r.number(1<<(c-msgpcode.Str8), "tagged")
	}
	return r.take(n, "tagged"), true
}
