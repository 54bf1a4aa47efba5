package count

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

func TestAWindowIsMarkedFromHalfOnAndStaysSo(t *testing.T) {
	for name, tt := range map[string]struct {
		rule  Rule
		units int64
		spent bool
	}{
		"a window":         {hourly(160), 80, true},
		"a unit less":      {hourly(160), 79, false},
		"seven eighths":    {hourly(160), 140, true},
		"a sliding window": {Rule{Kind: Sliding, Limit: 160, Period: time.Hour}, 160, true},
		"a bucket":         {hourlyBucket(160), 160, false},
	} {
		n := newNode(1)
		tag := n.take(second, tt.rule, tt.units).Tag
		equal(t, name, IsSpent(second, n.Find(1)), tt.spent)
		open(n.Counts, second, tt.rule).Refund(tag, 100)
		n.take(second, tt.rule, 1)
		equal(t, name+" after a refund", IsSpent(second, n.Find(1)), tt.spent)
		equal(t, name+" after its end", IsSpent(second+2*hour, n.Find(1)), false)
		n.Reset(second, 1)
		equal(t, name+", by its tombstone", slices.ContainsFunc(n.shards(second), Copy.MarksSpent), tt.spent)
	}
	n := newNode(1)
	n.OpenHold(second, 1, Hold{TTL: time.Hour, Level: table.MaxLevel, Persistent: true})
	n.OpenHold(second, 3, Hold{Amount: 1, TTL: time.Hour, Level: table.MaxLevel, Persistent: true})
	n.OpenHold(second, 5, Hold{TTL: time.Hour, Level: table.HalfLevel})
	for _, id := range []uint64{1, 3} {
		n.CloseHolds(second, id)
	}
	for i, record := range []string{"a ban", "a hold", "a hold without an amount", "an ended ban", "a closed hold"} {
		equal(t, record, n.sent[i].MarksSpent(), i%3 == 0)
	}
	equal(t, "the level of a closed hold", n.sent[4].Level, 0)
}

func TestACrowdedTableUpdatesAndResetsTheSpentQuotasThatItHas(t *testing.T) {
	r, owner, n := hourly(16), newNode(1), newNode(2)
	owner.take(second, r, 15)
	first := owner.shards(second)[0]
	n.UpdateSpent(second, first)
	equal(t, "shards of a new key", n.Len(), 0)
	n.merge(second, first)
	owner.take(second, r, 1)
	n.UpdateSpent(second, owner.shards(second)[0])
	n.UpdateSpent(second, shard(2, 0))
	equal(t, "used, and shards", [2]int64{n.used(second, r), int64(n.Len())}, [2]int64{16, 2})
	owner.Reset(second, 1)
	n.UpdateSpent(second, owner.sent[0])
	equal(t, "used, and shards after a reset", [2]int64{n.used(second, r), int64(n.Len())}, [2]int64{0, 1})
}

func TestALostSlotKeepsOnlyItsSpentQuotas(t *testing.T) {
	r, n := hourly(16), newNode(1)
	tag := n.take(second, r, 16).Tag
	open(n.Counts, second, r).Refund(tag, 1)
	n.merge(second, lasting(time.Second, shard(2, 1)), Copy{ID: 3, Tag: 2, Used: 1, TTL: time.Hour})
	n.KeepSpent(2*second, 0)
	equal(t, "used, and shards", [2]int64{n.used(2*second, r), int64(n.Len())}, [2]int64{15, 2})
}
