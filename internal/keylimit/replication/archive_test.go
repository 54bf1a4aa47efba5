package replication

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAMonthThatEndsBesideAnOlderNodeIsFlagged(t *testing.T) {
	const end, month = int64(time.Hour), int64(30 * 24 * time.Hour)
	for features, want := range map[wire.Features]MonthFlags{wire.AllFeatures: MonthArchived, wire.TakesRights: MonthArchived | MonthOlderNode} {
		c := New(Config{Name: "a", Incarnation: 1, Random: func() uint64 { return 2 }, Send: func(string, []byte) {}, Tuning: Tuning{MaxShards: 8}}, 1, []string{"a", "b"})
		c.SetMonths(1, Month{1, end - month, end}, Month{2, end, end + month})
		p := c.cluster.peerNamed("b")
		p.live, p.features = true, features
		c.Export(end, 0, nil)
		if _, got, _ := c.ReadMonth(end, 2, nil, nil); got != want {
			t.Errorf("features %b: got flags %b, want %b", features, got, want)
		}
	}
}
