//go:build slow

package wire

import (
	"bytes"
	"testing"
)

func TestAChangedByteIsRefusedOrGivesAValidRow(t *testing.T) {
	from, packets := samples(t)
	for k, p := range packets {
		for i := range p {
			for _, b := range []byte{0, 1, 0x7f, 0x80, 0x90, 0xc0, 0xc4, 0xc6, 0xca, 0xcb, 0xcf, 0xd3, 0xdd, 0xff, p[i] ^ 1} {
				changed := bytes.Clone(p)
				changed[i] = b
				to := receiverWith(from)
				mustBeRefusedOrValid(t, to, changed, k)
			}
		}
	}
}

func mustBeRefusedOrValid(t *testing.T, to *side, packet []byte, k int) {
	t.Helper()
	m, err := to.dec.Decode(packet)
	if err != nil {
		if ReasonOf(err) == ReasonOther {
			t.Fatalf("packet %d: error without a reason: %v", k, err)
		}
		return
	}
	if m.Row == nil {
		return
	}
	if again, _, err := to.enc.Row(m.Row, to.known[m.Row.Epoch]); again == nil {
		t.Fatalf("packet %d: accepted a row that cannot be encoded: %v", k, err)
	}
}
