package replication

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAMonthWithALivePeerOfAnEarlierReleaseHasNoTotals(t *testing.T) {
	const end, month = int64(time.Hour), int64(30 * 24 * time.Hour)
	for features, want := range map[wire.Features]MonthFlags{wire.AllFeatures: 0, wire.TakesRights: MonthNoTotals} {
		c := New(Config{Name: "a", Incarnation: 1, Random: func() uint64 { return 2 }, Send: func(string, []byte) {}, Tuning: Tuning{MaxShards: 8}}, 1, []string{"a", "b"})
		p := c.cluster.peerNamed("b")
		p.live, p.features = true, features
		c.SetMonths(1, Month{Number: 1, End: end - month, NextEnd: end}, Month{Number: 2, End: end, NextEnd: end + month})
		if _, got, _ := c.ReadMonth(1, 2, nil, nil); got != want {
			t.Errorf("features %b: got flags %b, want %b", features, got, want)
		}
	}
}

func TestAMonthThatEndsBesideAnOlderNodeIsFlagged(t *testing.T) {
	const end, month = int64(time.Hour), int64(30 * 24 * time.Hour)
	for features, want := range map[wire.Features]MonthFlags{wire.AllFeatures: MonthArchived, wire.TakesRights: MonthArchived | MonthOlderNode} {
		c := New(Config{Name: "a", Incarnation: 1, Random: func() uint64 { return 2 }, Send: func(string, []byte) {}, Tuning: Tuning{MaxShards: 8}}, 1, []string{"a", "b"})
		c.SetMonths(1, Month{Number: 1, End: end - month, NextEnd: end}, Month{Number: 2, End: end, NextEnd: end + month})
		p := c.cluster.peerNamed("b")
		p.live, p.features = true, features
		c.Export(end, 0, nil)
		if _, got, _ := c.ReadMonth(end, 2, nil, nil); got != want {
			t.Errorf("features %b: got flags %b, want %b", features, got, want)
		}
	}
}
