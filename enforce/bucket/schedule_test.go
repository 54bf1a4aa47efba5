package bucket

import (
	"reflect"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

func TestCleaningDropsExpiredStepsBoundsRatesAndEndsWithNothing(t *testing.T) {
	type rates = []allocator.Rate
	got := Clean(10, []Step{
		{Until: 10, Total: 1},
		{Until: 30, Total: MaxRate + 1, Classes: rates{-1, MaxRate + 1, 7}, Carvable: rates{-1}},
		{Until: 20, Total: 1},
		{Until: 40, Total: -1, Classes: rates{5}},
	}, 2)
	want := []Step{
		{Until: 30, Total: MaxRate, Classes: rates{0, MaxRate}, Carvable: rates{0, 0}},
		{Until: 40, Classes: rates{5, 0}},
		{Until: forever, Classes: rates{0, 0}, ended: true},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Credit wraps around, which must not make a full bucket look empty or in debt.
func TestABucketIsFullAfterAnyIdleTimeAtAnyRate(t *testing.T) {
	const hour = int64(time.Hour)
	for _, rate := range []int64{1, 1000, 1_000_000_000, int64(MaxRate) / Unit} {
		for _, idle := range []int64{2 * sec, 100 * sec, 200 * sec, hour, hour + 1, 5 * hour, 1e5 * hour, forever - sec, forever} {
			for _, steps := range [][]Step{{stepOf(forever, rate)}, {stepOf(hour, rate), stepOf(forever, rate)}} {
				g := earning(Config{}, 0)
				g.set(0, steps)
				if v := g.At(min(idle, forever-1)); v.Tokens(0) != rate*Unit || v.Tokens(Budget) != rate*Unit {
					t.Errorf("%d/s in %d steps after %d: got %d", rate, len(steps), idle, v.Tokens(0))
				}
			}
		}
	}
}

func TestAStepEndsOnTimeHoweverFarAheadItsEndIs(t *testing.T) {
	for _, end := range []int64{int64(time.Hour), int64(3*time.Hour + time.Minute)} {
		g := earning(Config{}, 0)
		g.set(0, []Step{stepOf(end, 100), stepOf(forever, 10)})
		if before, after := tokensOf(g, end-1)[1], tokensOf(g, end)[1]; before != 100 || after != 10 {
			t.Errorf("end %d: got %d and %d tokens", end, before, after)
		}
	}
}

// Times are in seconds. The bucket earns a unit each second, and is far from full.
func TestStaleTimesEarnNothingTwiceUnlessTheClockHasSteppedBack(t *testing.T) {
	for _, c := range []struct {
		name        string
		sets        []int64
		read, wants int64
	}{
		{"two stale calls", []int64{50, 10, 11}, 60, 60},
		{"stale calls between fresh ones", []int64{50, 10, 11, 51, 12, 13}, 60, 60},
		{"stale calls that descend", []int64{50, 12, 11, 10}, 60, 60},
		{"three that ascend", []int64{50, 10, 11, 12}, 20, 58},
		{"and fresh ones that descend", []int64{50, 10, 11, 12, 20, 30, 25, 26}, 40, 78},
		{"and a stale one after them", []int64{50, 10, 11, 12, 20, 15}, 30, 68},
	} {
		g := earning(Config{Burst: time.Hour}, 1)
		for _, at := range c.sets {
			g.set(at*sec, []Step{stepOf(forever, 1)})
		}
		if got := tokensOf(g, c.read*sec)[1]; got != c.wants {
			t.Errorf("%s: got %d tokens, want %d", c.name, got, c.wants)
		}
	}
}

func TestAWaitLooksThroughTheSchedule(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps []Step
		cap   time.Duration
		want  time.Duration
	}{
		{"a lower rate follows", []Step{stepOf(sec/10, 40), stepOf(forever, 10)}, 0, 700 * time.Millisecond},
		{"a smaller bucket follows", []Step{stepOf(sec/10, 40), stepOf(forever, 9)}, 0, NoToken},
		{"nothing follows", []Step{stepOf(sec/10, 40)}, 0, NoToken},
		{"the rate is expected to rise", []Step{stepOf(forever, 10)}, time.Second / 4, time.Second / 4},
		{"but the tokens come sooner", []Step{stepOf(forever, 100)}, time.Second / 4, time.Second / 10},
	} {
		g := earning(Config{}, 0)
		g.SetLeeway(false, nil, c.cap)
		g.set(0, c.steps)
		if got := g.At(0).RetryAfter(0, 10); !about(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAWaitForAHugeDebtIsCappedAtAnHour(t *testing.T) {
	g := earning(Config{}, 1)
	g.Forfeit(sec, 0, MaxCost)
	if got := g.At(sec).RetryAfter(0, 1); got != time.Hour {
		t.Errorf("got %v", got)
	}
}

func TestAQuotaHasTheTokensThatBothClassAndBudgetHold(t *testing.T) {
	for _, c := range []struct {
		own, other, tokens int64
		full               time.Duration
	}{{0, 0, 10, 0}, {4, 0, 6, 400 * time.Millisecond}, {0, 17, 3, 0}, {15, 0, 0, 1500 * time.Millisecond}} {
		g := earning(Config{}, 10, 10)
		g.Forfeit(filled, 0, c.own)
		g.Forfeit(filled, 1, c.other)
		if got := g.At(filled).Quota(0); got.Tokens != c.tokens || got.Cap != 10 || !about(got.Full, c.full) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
	if got := earning(Config{}, 0).At(filled).Quota(0); got != (Quota{Full: NoToken}) {
		t.Errorf("without a share: got %+v", got)
	}
}

// writtenOf returns a cluster's limit and the maximum of each class, in units per second.
func writtenOf(limit int64, most ...int64) *Written {
	w := &Written{Limit: allocator.Rate(limit * Unit)}
	for _, rate := range most {
		w.Most = append(w.Most, allocator.Rate(rate*Unit))
		w.Classes = append(w.Classes, binding.Limit{Quota: rate, Window: time.Second})
	}
	return w
}

// The class has 4 tokens and the budget 14. Peers have 3 more.
func TestTheSupplyOfAClassHasAllTokensAndRateThatItCouldGet(t *testing.T) {
	for _, c := range []struct {
		name        string
		cfg         Config
		written     *Written
		units, rate int64
	}{
		{"a single node", Config{}, nil, 7, 20},
		{"a cluster", Config{}, writtenOf(100, 60, 40), 7, 60},
		{"a class that borrows", lending(2), writtenOf(100, 60, 40), 17, 100},
		{"one that may not", Config{Lends: []bool{true, true}, Borrows: []bool{false, true}}, writtenOf(100, 60, 40), 7, 60},
	} {
		g := earning(c.cfg, 10, 10)
		g.SetWritten(c.written)
		g.decide(filled, 0, 6)
		s := g.At(filled).AppendRateSupply(nil, 0, 3*Unit, cause.Class)[0]
		if s.Until(c.units) != 0 || !about(s.Until(c.units+c.rate), time.Second) {
			t.Errorf("%s: got %+v", c.name, s)
		}
	}
	if got := earning(Config{}, 0).At(0).AppendRateSupply(nil, 0, 0, cause.Class); got != nil {
		t.Errorf("a node without a share may still get one, but got the bound %+v", got)
	}
}

func TestAStaleViewWaitsForTokensThatWereEarnedLaterUnlessItIsRefreshed(t *testing.T) {
	g := earning(Config{}, 10)
	g.set(filled, []Step{stepOf(forever, 10)})
	v := g.At(filled - sec)
	if stale, fresh := v.RetryAfter(0, 1), v.Fresh().RetryAfter(0, 1); stale != time.Second || fresh != 0 {
		t.Errorf("got %v, and %v once it is refreshed", stale, fresh)
	}
}
