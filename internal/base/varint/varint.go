// Package varint reads numbers from untrusted bytes, such as the tagged parts of a gossip row.
package varint

import "encoding/binary"

// Reader reads numbers from Rest. After the first error every read returns 0, so that callers need
// to check Failed only once.
type Reader struct {
	Rest   []byte
	Failed bool
}

func (r *Reader) fail() uint64 {
	r.Rest, r.Failed = nil, true
	return 0
}

// Uint reads an unsigned varint of at most limit.
func (r *Reader) Uint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 || v > limit {
		return r.fail()
	}
	r.Rest = r.Rest[n:]
	return v
}

// Fixed reads a big-endian number of up to eight bytes.
func (r *Reader) Fixed(size int) (v uint64) {
	if len(r.Rest) < size {
		return r.fail()
	}
	for _, b := range r.Rest[:size] {
		v = v<<8 | uint64(b)
	}
	r.Rest = r.Rest[size:]
	return v
}
