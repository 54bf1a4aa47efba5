package quota

import (
	"math"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// asker polls a planner whose class has 1,000/s and a burst of one second.
type asker struct {
	*fleet
	asks    bool
	borrows bool // the class's rate belongs to the other class
	got     int64
	rate    float64
}

// poll reports one interval's requests, and returns the new quota.
func (a *asker) poll(requests uint64) bucketQuota {
	for end := a.now + int64(pollInterval); a.now < end; {
		a.step()
	}
	if a.borrows {
		a.limiter.Schedule().Set(a.now, []bucket.Step{{Until: math.MaxInt64, Total: a.share, Classes: []allocator.Rate{0, a.share}, Carvable: []allocator.Rate{a.share, 0}}})
	}
	admitted := min(requests, uint64(a.rate/4))
	asked := min(requests, 250) - admitted // the node admits the rest of the class's rate, and then marks a flood
	counts := use{Admitted: admitted, Refused: requests - admitted - asked}
	a.limiter.Report(0, int64(asked), 0) // the node has counted them itself
	subs, _ := a.planner.receivePoll(a.now, &pollRequest{Holder: "a", Got: a.got, asks: a.asks, Buckets: []bucketUse{{Budget: "origin", Class: "high", Cost: 1, Asked: asked, use: counts}}})
	a.turn()
	response := a.planner.respondToPoll(a.now, subs)
	a.got, a.rate = response.Number, response.Buckets[0].Rate
	return response.Buckets[0]
}

func TestAProxyThatAsksGetsAQuotaOnlyForTrafficThatItCanServe(t *testing.T) {
	for name, c := range map[string]struct {
		polls       []uint64
		least, most float64
	}{
		"idle":         {[]uint64{0}, 0, 0},
		"small bursts": {[]uint64{30, 0, 0, 0}, 120, 240},
		"large bursts": {[]uint64{100, 0, 0, 0}, 0, 0},
		"steady":       {[]uint64{20, 30}, 120, 240},
		"a flood":      {[]uint64{1000}, 900, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			a := &asker{fleet: newMixed(t, 1, 0).fleet, asks: true}
			for i := range 60 {
				q := a.poll(c.polls[i%len(c.polls)])
				if i >= 40 && (q.Rate < c.least || q.Rate > c.most) {
					t.Fatalf("poll %d: %.0f/s, want %.0f to %.0f", i, q.Rate, c.least, c.most)
				}
				if q.Burst > max(q.Rate/4, 1) {
					t.Fatalf("poll %d: a bucket of %.0f for %.0f/s", i, q.Burst, q.Rate)
				}
			}
		})
	}
}

func TestRuleQuotaDepth_AProxyGetsAWholeBurstOnlyOnceItsNodeAllowsThat(t *testing.T) {
	a := &asker{fleet: newMixed(t, 1, 0).fleet}
	claims := &sharedbucket.WholeBursts{}
	a.planner.wholeBursts = claims
	a.poll(0)
	if q := a.poll(0); q.Rate == 0 || q.Burst != q.Rate/4 {
		t.Errorf("before: a bucket of %.0f for %.0f/s", q.Burst, q.Rate)
	}
	claims.Update(a.now, true)
	if q := a.poll(0); q.Burst != q.Rate {
		t.Errorf("after: a bucket of %.0f for %.0f/s", q.Burst, q.Rate)
	}
	a.asks = true
	a.poll(0)
	if !claims.Update(a.now+sec, true) || claims.Update(a.now+3*sec, true) {
		t.Error("the claim does not end with the last quota that had a whole burst")
	}
}

// The class may borrow 1,000/s from another one, and a proxy has a flood.
func TestOnlyAProxyThatAsksLeavesACheapPartOfBorrowedRateToTheNode(t *testing.T) {
	for asks, want := range map[bool]float64{false: 1000, true: 1000 - cheapQuestions} {
		a := &asker{fleet: newMixed(t, 1, 0).fleet, asks: asks, borrows: true}
		for range 60 {
			a.poll(2000)
		}
		if a.rate < want-50 || a.rate > want {
			t.Errorf("asks %t: got %.0f/s, want about %.0f", asks, a.rate, want)
		}
	}
}

// At 4/s, a quota's bucket would hold a single request.
func TestAProxyThatAsksGetsNoQuotaThatWouldWasteItsTokens(t *testing.T) {
	for share, want := range map[allocator.Rate]bool{4: false, 40: true} {
		a := &asker{fleet: newFleet(t, 1, 0, share*allocator.Unit), asks: true}
		for range 60 {
			a.poll(1000)
		}
		if (a.rate > 0) != want {
			t.Errorf("a share of %d/s: got %.1f/s", share, a.rate)
		}
	}
}

// At 7/s, a quota's bucket holds 1.75 requests.
func TestAProxyKeepsAQuotaThatItWouldNoLongerGet(t *testing.T) {
	for before, want := range map[allocator.Rate]bool{7: false, 40: true} {
		a := &asker{fleet: newFleet(t, 1, 0, before*allocator.Unit), asks: true}
		for i := range 60 {
			if i >= 20 {
				a.share = 7 * allocator.Unit
			}
			a.poll(1000)
		}
		if (a.rate > 0) != want {
			t.Errorf("after a share of %d/s: got %.1f/s", before, a.rate)
		}
	}
}
