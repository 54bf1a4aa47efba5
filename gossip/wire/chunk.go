package wire

import "slices"

// Size limits of chunked messages (see [Parcel]), in bytes.
const (
	// ParcelPart is the payload size of every chunk except the last.
	ParcelPart = 60 << 10
	// MaxParcel bounds the total size of a chunked message.
	MaxParcel = 64 << 20
)

// Parcel is one chunk of a large message, which this package does not interpret.
type Parcel struct {
	Tag           uint8  // the type of the message
	Digest        uint64 // hash of the entire message
	Total, Offset int
	Part          []byte
}

// Parcel returns the packet for one chunk.
func (e *Encoder) Parcel(p Parcel) []byte {
	e.start(KindParcel, parcelFields-headFields)
	e.uint(uint64(p.Tag))
	e.uint(p.Digest)
	e.uint(uint64(p.Total))
	e.uint(uint64(p.Offset))
	e.bin(p.Part)
	return e.finish()
}

func (r *reader) parcel(fields int) (Message, error) {
	p := &Parcel{
		Tag: uint8(r.uint(255, "tag")), Digest: r.uint(1<<64-1, "digest"),
		Total: int(r.uint(MaxParcel, "total")), Offset: int(r.uint(MaxParcel, "offset")),
		Part: slices.Clone(r.bin(ParcelPart, "part")),
	}
	if p.Offset%ParcelPart != 0 || p.Offset >= p.Total || len(p.Part) != min(ParcelPart, p.Total-p.Offset) {
		r.fail(ReasonMismatch, "part")
	}
	return Message{Kind: KindParcel, Parcel: p}, r.rest(fields - (parcelFields - headFields))
}
