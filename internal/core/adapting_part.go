package core

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/decode"
)

// A row's part has, for some budgets with adapt, four bytes that name the budget and then its
// report. They do not depend on the epoch, so a canary and the others still follow one origin.

// maxAdaptBytes is the size in bytes from which a part takes no further report, so that the row stays
// one datagram. The budgets then take turns, which delays their reports and loses nothing.
const maxAdaptBytes = 512

// appendPart writes the reports of the busy budgets. That of an idle one would tell nobody anything.
func (s *AdaptiveBudgets) appendPart(_ int64, dst []byte) []byte {
	end := len(dst) + maxAdaptBytes
	for range s.budgets {
		if len(dst) >= end {
			break
		}
		s.next = (s.next + 1) % len(s.budgets)
		if o := s.budgets[s.next]; o.busy() {
			dst = o.follower.Report().Append(binary.BigEndian.AppendUint32(dst, o.id))
		}
	}
	return dst
}

// merge takes in the reports of a peer's row.
func (s *AdaptiveBudgets) merge(now int64, row *ledger.Row) {
	if len(s.budgets) == 0 {
		return
	}
	for part := row.Tagged.Part(ledger.TagAdapt); len(part) > 0; {
		r := decode.VarintReader{Rest: part}
		id := uint32(r.Fixed(4))
		report, rest, ok := adapt.Parse(r.Rest)
		if r.Failed || !ok {
			s.node.CountDrop("adapt-malformed")
			return
		}
		for _, o := range s.budgets {
			if o.id == id {
				o.follower.Receive(now, uint64(row.Node), report)
			}
		}
		part = rest
	}
}
