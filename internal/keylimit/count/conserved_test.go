package count

import (
	"fmt"
	"testing"
	"time"
)

func TestABucketThatIsHalfFullStaysSoWhenItsPartChanges(t *testing.T) {
	n, whole := newNode(1), hourlyBucket(100)
	fifth := whole.Divided(Whole/5, 20)
	tag := n.take(second, fifth, 14).Tag
	open(n.Counts, second, fifth).Refund(tag, 4)
	for r, want := range map[Rule]int64{fifth: 10, whole.Divided(Whole/2, 50): 25, whole: 50} {
		equal(t, "remaining, within rounding", want-open(n.Counts, 2*second, r).Remaining, 0)
	}
	equal(t, "shards", n.Len(), 1)
}

func TestASmallPartKeepsItsRateWithoutClosingTheKeyForTheWholeCluster(t *testing.T) {
	n, whole := newNode(1), hourlyBucket(10)
	part := whole.Divided(Whole/100, MinDividedBurst) // one token in ten hours
	n.take(second, part, 2)
	equal(t, "the part's wait", open(n.Counts, second, part).WaitFor(1).Round(time.Second), 10*time.Hour)
	equal(t, "the whole bucket's wait", open(n.Counts, second, whole).WaitFor(1).Round(time.Second), 6*time.Minute)
	open(n.Counts, second, part).Refund(AnyShard, 2)
	equal(t, "the part's tokens after a refund", open(n.Counts, second, part).Remaining, 2)
}

func TestAClosedBucketHasNoTokensAndAShortWait(t *testing.T) {
	k := open(newNode(1).Counts, second, hourlyBucket(10))
	k.Close()
	equal(t, "the tokens and the wait", fmt.Sprint(k.Remaining, k.WaitFor(1)), "0 1s")
}
