package core

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/decode"
)

// A row's part has, for some budgets with adapt, four bytes that name the budget and then its
// report. They do not depend on the epoch, so a canary and the others still follow one origin.

// partMax is the size in bytes from which a part takes no further report, so that the row stays
// one datagram. The budgets then take turns, which delays their reports and loses nothing.
const partMax = 512

// appendPart writes the reports of the busy budgets. That of an idle one would tell nobody anything.
func (s *adaptiveBudgets) appendPart(_ int64, dst []byte) []byte {
	end := len(dst) + partMax
	for range s.origins {
		if len(dst) >= end {
			break
		}
		s.next = (s.next + 1) % len(s.origins)
		if o := s.origins[s.next]; o.busy() {
			dst = o.follower.Report().Append(binary.BigEndian.AppendUint32(dst, o.id))
		}
	}
	return dst
}

// Merged takes in the reports of a peer's row.
func (s *adaptiveBudgets) Merged(now int64, row *ledger.Row) {
	if len(s.origins) == 0 {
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
		for _, o := range s.origins {
			if o.id == id {
				o.follower.Hear(now, uint64(row.Node), report)
			}
		}
		part = rest
	}
}
