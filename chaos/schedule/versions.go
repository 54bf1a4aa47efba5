package schedule

import (
	"errors"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

// travel encodes and decodes a row in the mode MixedVersions. Every second name runs a later
// version, whose rows have fields that ours does not know. The result is the same for every reader.
func (w *world) travel(r *ledger.Row, e *ledger.Epoch) *ledger.Row {
	if w.enc == nil {
		return r
	}
	packet, extra, err := w.enc.Row(r, e)
	var long *wire.TooLargeError
	if err != nil && (packet == nil || !errors.As(err, &long)) {
		w.fail("codec", "row %d/%d of n%d: %v", r.Inc, r.Seq, r.Node, err)
		return r
	}
	if r.Node%2 == 1 {
		packet = ofLaterVersion(slices.Clone(packet))
	}
	for _, part := range extra {
		if _, err := w.dec.Decode(part); err != nil {
			w.fail("codec", "vector of row %d/%d of n%d: %v", r.Inc, r.Seq, r.Node, err)
		}
	}
	got, err := w.dec.Decode(packet)
	if err != nil || got.Row == nil {
		w.fail("codec", "row %d/%d of n%d: %v", r.Inc, r.Seq, r.Node, err)
		return r
	}
	return got.Row
}

// ofLaterVersion is a packet as the next minor version would write it: with two
// more fields at its end. A packet is one array of up to 65535 fields, whose
// first says the format.
func ofLaterVersion(packet []byte) []byte {
	const fix16, array16 = 0x90, 0xdc
	more := []byte{0x07, 0xa5, 'l', 'a', 't', 'e', 'r'}
	switch n := len(packet); {
	case n > 1 && packet[0]&0xf0 == fix16 && packet[0]&0x0f < 14:
		packet[0] += 2
		packet[1]++
	case n > 1 && packet[0]&0xf0 == fix16:
		fields := packet[0]&0x0f + 2
		packet = append([]byte{array16, 0, fields}, packet[1:]...)
		packet[3]++
	case n > 3 && packet[0] == array16:
		packet[2] += 2
		packet[3]++
	default:
		return packet
	}
	return append(packet, more...)
}
