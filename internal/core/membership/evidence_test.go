package membership

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
)

// Rule "silence-proved". Each incarnation numbers its rows anew, so the numbers of another say nothing.
func TestALateRowCountsAsOldOnlyByEvidenceAboutItsOwnIncarnation(t *testing.T) {
	const silent, earlier = 2, 1 // incarnations
	const reportedAt, ownSince, now = 10, 20, 90
	row := func(incarnation, seq uint64) *ledger.Row { return &ledger.Row{Inc: incarnation, Seq: seq} }
	for name, x := range map[string]struct {
		own, late *ledger.Row
		reported  ledger.Heard
		continues bool
	}{
		"a member had the row":               {row(silent, 5), row(silent, 7), ledger.Heard{Inc: silent, Seq: 7}, true},
		"a member had only an older one":     {row(silent, 5), row(silent, 7), ledger.Heard{Inc: silent, Seq: 6}, false},
		"a member had another incarnation's": {row(silent, 5), row(silent, 7), ledger.Heard{Inc: earlier, Seq: 9}, false},
		"the first row of the incarnation":   {row(earlier, 9), row(silent, 7), ledger.Heard{Inc: silent, Seq: 7}, false},
		"the first row of the node":          {nil, row(silent, 7), ledger.Heard{Inc: silent, Seq: 7}, false},
	} {
		s := silence{incarnation: silent, own: x.own, since: ownSince, reports: map[ledger.NodeID]report{0: {heard: x.reported, since: reportedAt}}}
		if got := s.continues(now, silent, x.late); got != x.continues || s.since < ownSince {
			t.Errorf("%s: the wait continues: %v, from %d", name, got, s.since)
		}
	}
	s := silence{incarnation: silent, own: row(earlier, 9), since: ownSince}
	if got := s.sentBy(now, 7); got != now {
		t.Errorf("a row of an earlier incarnation dates another's to %d", got)
	}
}
