package wire

import (
	"bytes"
	"reflect"
	"testing"
)

func TestAChunkIsAcceptedOnlyAtItsPlaceInTheMessage(t *testing.T) {
	const total = 2*ParcelPart + 5
	for name, c := range map[string]struct {
		total, offset, size int
		want                Reason
	}{
		"the first chunk":       {total, 0, ParcelPart, ReasonNone},
		"the last chunk":        {total, 2 * ParcelPart, 5, ReasonNone},
		"between two chunks":    {total, 1, ParcelPart, ReasonMismatch},
		"a short chunk":         {total, ParcelPart, 5, ReasonMismatch},
		"a long last chunk":     {total, 2 * ParcelPart, 6, ReasonMismatch},
		"nothing after the end": {ParcelPart, ParcelPart, 0, ReasonMismatch},
		"too large a message":   {MaxParcel + 1, 0, ParcelPart, ReasonRange},
	} {
		s := threeNodes()
		sent := Parcel{Tag: 3, Digest: 1 << 63, Total: c.total, Offset: c.offset, Part: bytes.Repeat([]byte{7}, c.size)}
		m, err := s.dec.Decode(s.enc.Parcel(sent))
		if ReasonOf(err) != c.want || err == nil && !reflect.DeepEqual(*m.Parcel, sent) {
			t.Errorf("%s: got %v, want %v and the chunk as it was sent", name, err, c.want)
		}
	}
}

func TestAPartOfAnEpochBetweenTwoPlacesIsRefused(t *testing.T) {
	for offset, want := range map[uint64]Reason{PartSize: ReasonNone, PartSize - 1: ReasonMismatch} {
		packet := pack(t, uint64(16), uint64(KindEpoch), tag, uint64(1), uint64(2), uint64(0), uint64(0),
			uint64(testRoot), uint64(3*PartSize), offset, make([]byte, PartSize))
		if _, err := threeNodes().dec.Decode(packet); ReasonOf(err) != want {
			t.Errorf("offset %d: got %v, want %v", offset, err, want)
		}
	}
}
