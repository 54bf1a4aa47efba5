package schedule

import (
	"errors"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/gossip/wire"
)

// travel simulates the wire in the mode MixedVersions, by encoding and decoding a gossip row. In
// other modes it returns the row unchanged. Every second node simulates a later version, whose rows
// have unknown fields. All receivers get the same decoded row.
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
		packet = chaos.OfLaterVersion(packet)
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
