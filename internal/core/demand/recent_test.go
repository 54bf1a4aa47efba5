package demand

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/pace"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestTheTrafficOfASlowBudgetIsAveragedOverSeveralRequests(t *testing.T) {
	doc := &epoch.Budget{Burst: enforce.DefaultBurst, Spec: allocator.Spec{Budget: allocator.Unit, Weights: []int64{1, 1, 1}}}
	r, counts, pace := newRecent(1, 0), make([]enforce.Counts, 1), pace.Of(doc, epoch.Size{Period: time.Minute}, 0)
	for second := int64(1); second <= 120; second++ {
		now := second * int64(time.Second)
		counts[0].Refused = second / 4
		r.note(now, counts, pace)
		if got := r.refused(now, 0, counts); second > 30 && (got < allocator.Unit/5 || got > allocator.Unit*3/10) {
			t.Fatalf("one refusal in four seconds is shown as %v after %d s", got, second)
		}
	}
}

// Refusals are counted, and not derived from demand and share, because bursts and the unused tokens
// of other classes admit more than the share.
func TestRefusalsPerSecondAreThoseOfTheLastOneOrTwoSeconds(t *testing.T) {
	const second = int64(time.Second)
	start := 1000 * second
	r := newRecent(2, start)
	counts := make([]enforce.Counts, 2)
	want := func(at int64, rate int64) {
		t.Helper()
		if got := r.refused(at, 1, counts); got != allocator.Rate(rate)*allocator.Unit {
			t.Errorf("%v/s at %d s, want %d/s", got, (at-start)/second, rate)
		}
		if got := r.refused(at, 0, counts); got != 0 {
			t.Errorf("the quiet class refuses %v", got)
		}
	}
	want(start, 0)
	now := start
	for range 40 { // 4 s of 50 refusals per second
		now += second / 10
		counts[1].Refused += 5
		r.note(now, counts, pace.Pace{})
	}
	want(now, 50)
	for range 20 { // no traffic
		now += second / 10
		r.note(now, counts, pace.Pace{})
	}
	want(now, 0)
	counts[1].Refused += 30
	want(now+second/2, 30/1.5)
}
