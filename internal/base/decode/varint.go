package decode

import "encoding/binary"

// VarintReader reads numbers from untrusted bytes, such as the tagged parts of a gossip row. After
// the first error every read returns 0, so that callers need to check Failed only once.
type VarintReader struct {
	Rest   []byte
	Failed bool
}

func (r *VarintReader) fail() uint64 {
	r.Rest, r.Failed = nil, true
	return 0
}

// Uint reads an unsigned varint of at most limit.
func (r *VarintReader) Uint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 || v > limit {
		return r.fail()
	}
	r.Rest = r.Rest[n:]
	return v
}

// Fixed reads a big-endian number of up to eight bytes.
func (r *VarintReader) Fixed(size int) (v uint64) {
	if len(r.Rest) < size {
		return r.fail()
	}
	for _, b := range r.Rest[:size] {
		v = v<<8 | uint64(b)
	}
	r.Rest = r.Rest[size:]
	return v
}
