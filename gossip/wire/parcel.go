package wire

import "slices"

// Sizes of parcels, in bytes.
const (
	// ParcelPart is the payload of every part but the last.
	ParcelPart = 60 << 10
	// MaxParcel bounds a value over all its parts.
	MaxParcel = 64 << 20
)

// Parcel is one part of a value that is opaque here.
type Parcel struct {
	Tag           uint8  // what kind of value it is
	Digest        uint64 // of the whole value
	Total, Offset int
	Part          []byte
}

// Parcel returns the packet of a part.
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
