package core

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/varint"
)

// The adapt extension field of a gossip row is a list of entries: a four-byte budget id, followed
// by that budget's [adapt.Report]. The id does not depend on the config epoch, so a canary and the
// other nodes still share one estimate.

// maxAdaptBytes is the size of the extension field at which no further report is added, so that the
// gossip row fits in one datagram. If not all reports fit, the budgets take turns, which delays
// their reports but loses no counts.
//
// About four busy budgets fit, so with more, each reacts more slowly.
const maxAdaptBytes = 512

// appendPart appends the adapt reports to the extension field of a gossip row. It skips idle
// budgets, whose reports have no new information.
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

// merge passes the adapt reports in a peer's row to the budgets that they belong to.
func (s *AdaptiveBudgets) merge(now int64, row *ledger.Row) {
	if len(s.budgets) == 0 {
		return
	}
	for part := row.Tagged.Part(ledger.TagAdapt); len(part) > 0; {
		r := varint.Reader{Rest: part}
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
