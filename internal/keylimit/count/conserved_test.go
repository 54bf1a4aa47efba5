package count

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

func conservedBucket(burst int64) Rule {
	r := hourlyBucket(burst)
	r.Conserved = true
	return r
}

func TestABucketThatIsHalfFullStaysSoWhenItsPartChanges(t *testing.T) {
	n, whole := newNode(1), conservedBucket(100)
	fifth := whole.Divided(Whole / 5)
	tag := n.take(second, fifth, 14).Tag
	open(n.Counts, second, fifth).Refund(tag, 4)
	for r, want := range map[Rule]int64{fifth: 10, whole.Divided(Whole / 2): 25, whole: 50} {
		equal(t, "remaining, within rounding", want-open(n.Counts, 2*second, r).Remaining, 0)
	}
	equal(t, "shards", n.Len(), 1)
}

func TestASmallPartKeepsItsRateWithoutClosingTheKeyForTheWholeCluster(t *testing.T) {
	n, whole := newNode(1), conservedBucket(10)
	part := whole.Divided(Whole / 100) // one token in ten hours
	equal(t, "the bursts", [2]int64{part.Burst, conservedBucket(1).Divided(Whole / 100).Burst}, [2]int64{2, 1})
	n.take(second, part, 2)
	equal(t, "the part's wait", open(n.Counts, second, part).WaitFor(1).Round(time.Second), 10*time.Hour)
	equal(t, "the whole bucket's wait", open(n.Counts, second, whole).WaitFor(1).Round(time.Second), 6*time.Minute)
	open(n.Counts, second, part).Refund(AnyShard, 2)
	equal(t, "the part's tokens after a refund", open(n.Counts, second, part).Remaining, 2)
}

func TestAConservedKeyIsAdmittedOnlyIfTheTableCanCountIt(t *testing.T) {
	n, r := newNode(1), conservedBucket(10)
	equal(t, "room in an empty table", open(n.Counts, second, r).MakeRoom(), true)
	equal(t, "shards that this adds", n.Len(), 0)
	n.SetCapacity(0)
	k := open(n.Counts, second, r)
	equal(t, "room in a full table", k.MakeRoom(), false)
	k.Close()
	equal(t, "the tokens and the wait of a closed key", fmt.Sprint(k.Remaining, k.WaitFor(1)), "0 1s")

	n.SetCapacity(1)
	n.take(second, r, 1)
	equal(t, "room for a key that is counted", open(n.Counts, second, r).MakeRoom(), true)
	equal(t, "used", n.used(second, r), 1)
	equal(t, "its level, by which it is never evicted", n.Find(1)[0].Level(), table.MaxLevel)
	equal(t, "the wait of a key that is not closed", open(n.Counts, second, r).WaitFor(10), 6*time.Minute)
}
