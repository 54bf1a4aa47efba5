package delegation_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/base/tier"
)

// Times and rates in these tests are small numbers without a unit.
type (
	rates   = []allocator.Rate
	profile = []delegation.Quota
)

const forever = math.MaxInt64

func until(t int64, rate allocator.Rate) delegation.Quota {
	return delegation.Quota{Until: t, Rate: rate}
}

func step(until int64, classes ...allocator.Rate) bucket.Step {
	st := bucket.Step{Until: until, Classes: classes}
	for _, rate := range classes {
		st.Total += rate
	}
	return st
}

func unscheduled(classes int) *delegation.Schedule {
	return delegation.New(bucket.New(bucket.Config{Classes: classes, Burst: time.Second, Largest: 1, Cores: 1}, 0))
}

// scheduled returns a schedule on which delegation is in use.
func scheduled(steps ...bucket.Step) *delegation.Schedule {
	s := unscheduled(len(steps[0].Classes))
	s.Set(0, steps)
	s.Delegable(0, 0, "", 1)
	return s
}

// listed returns the total and the classes' rates of one of the schedule's methods.
func listed(of func(int64, rates) allocator.Rate, now int64) rates {
	all := make(rates, 3)
	all[0] = of(now, all[1:])
	return all
}

func rateAt(p profile, t int64) allocator.Rate {
	if i := slices.IndexFunc(p, func(q delegation.Quota) bool { return t < q.Until }); i >= 0 {
		return p[i].Rate
	}
	return 0
}

// model lists the profiles of two proxies in each of two classes, and tries every point in time.
type model struct {
	steps []bucket.Step
	held  [2][2]profile
}

const horizon = 40

// free returns the rate that the schedule and the other delegations leave for one proxy.
func (m *model) free(t int64, class, proxy int) allocator.Rate {
	st := m.steps[slices.IndexFunc(m.steps, func(st bucket.Step) bool { return t < st.Until })]
	own := rateAt(m.held[class][proxy], t)
	return min(st.Classes[class]-m.delegated(t)[1+class], st.Total-m.delegated(t)[0]) + own
}

func (m *model) delegated(t int64) rates {
	all := make(rates, 3)
	for class, proxies := range m.held {
		all[1+class] = rateAt(proxies[0], t) + rateAt(proxies[1], t)
		all[0] += all[1+class]
	}
	return all
}

func TestAProxyGetsExactlyWhatTheScheduleGuaranteesAndTheBucketsGetTheRest(t *testing.T) {
	for seed := range uint64(tier.Pick(50, 500, 5000)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := model{steps: []bucket.Step{step(10, 12, 8), step(20, 6, 8), step(forever, 6, 3)}}
		m.steps[1].Total = 10
		s := scheduled(m.steps...)
		for now := range int64(25) {
			class, proxy, end := rng.IntN(2), rng.IntN(2), now+1+rng.Int64N(6)
			name, low := []string{"a", "b"}[proxy], allocator.Rate(rng.IntN(5))
			wanted := profile{until(end, low+1+allocator.Rate(rng.IntN(6))), until(end+1+rng.Int64N(6), low)}
			fits, delegable := true, allocator.Rate(math.MaxInt64)
			for at := now; at < horizon; at++ {
				fits = fits && rateAt(wanted, at) <= m.free(at, class, proxy)
				if at < end {
					delegable = min(delegable, m.free(at, class, proxy))
				}
			}
			if most, ok := s.Delegable(now, class, name, end), s.Delegate(now, class, name, wanted); most != delegable || ok != fits {
				t.Fatalf("seed %d at %d: got %d and %t for %v, want %d and %t", seed, now, most, ok, wanted, delegable, fits)
			}
			if !fits {
				continue
			}
			m.held[class][proxy] = wanted
			st := m.steps[min(now/10, 2)]
			local, with, delegated := listed(s.Share, now), listed(s.ShareWithDelegated, now), m.delegated(now)
			if !slices.Equal(listed(s.Delegated, now), delegated) || !slices.Equal(with, append(rates{st.Total}, st.Classes...)) || local[0] != st.Total-delegated[0] {
				t.Fatalf("seed %d at %d: got %v of %v beside %v, want %v", seed, now, listed(s.Delegated, now), with, local, delegated)
			}
			sum := s.DelegatedProfile(now)
			if !scheduled(step(forever, 100)).Delegate(now, 0, "", sum) {
				t.Fatalf("seed %d at %d: %v is no valid profile", seed, now, sum)
			}
			for at := now; at < horizon; at++ {
				if rateAt(sum, at) != m.delegated(at)[0] {
					t.Fatalf("seed %d at %d: %v is not the sum of %v", seed, now, sum, m.held)
				}
			}
		}
	}
}

func TestAMalformedDelegationIsRefused(t *testing.T) {
	long := make(profile, delegation.QuotasMax+1)
	for i := range long {
		long[i] = until(int64(1+i), allocator.Rate(200-i))
	}
	s := scheduled(step(forever, 1000))
	for name, p := range map[string]profile{
		"negative": {until(5, -1)}, "the same time": {until(5, 2), until(5, 1)}, "the same rate": {until(5, 2), until(6, 2)},
		"too long": long, "too high, although expired": {until(0, bucket.MaxRate+1)},
	} {
		if s.Delegate(0, 0, "a", p) {
			t.Errorf("%s: accepted", name)
		}
	}
	s.Reserve(0, 5, 10)
	for _, class := range []int{-1, 1} {
		if _, taken := s.TakeOver(0, class, "a", 1); taken || s.Delegate(0, class, "a", nil) || s.Delegable(0, class, "a", 5) != 0 || s.Revocable(0, class) != 0 {
			t.Errorf("class %d exists", class)
		}
	}
	if !s.Delegate(0, 0, "a", long[1:]) {
		t.Error("the longest profile is refused")
	}
}

func TestNothingIsDelegableWithoutAScheduleOrAnAllowance(t *testing.T) {
	spent := delegation.New(bucket.New(bucket.Config{Classes: 1, Burst: time.Second, Largest: 1, Allowance: &bucket.Allowance{}}, 0))
	spent.Set(0, []bucket.Step{step(forever, 10)})
	if a, b := unscheduled(1).Delegable(0, 0, "a", 5), spent.Delegable(0, 0, "a", 5); a != 0 || b != 0 {
		t.Errorf("got %d and %d", a, b)
	}
}

func TestAPinnedOrOverdrawnRateMayStayButNotGrow(t *testing.T) {
	s := scheduled(step(forever, 10))
	asks := func(rate allocator.Rate) bool { return s.Delegate(0, 0, "a", profile{until(9, rate)}) }
	asks(4)
	if s.Pin(0) != 4 || asks(5) || !asks(4) {
		t.Error("the pinned rate is not 4")
	}
	s.Unpin()
	if !asks(5) {
		t.Error("the rate is still pinned after Unpin")
	}
	s.Pin(0)
	s.Set(0, []bucket.Step{step(forever, 6)})
	if !asks(6) {
		t.Error("the rate is still pinned after a new schedule")
	}
	s.Set(0, []bucket.Step{step(forever, 2)})
	if !asks(6) || asks(7) || s.Delegable(0, 0, "b", 9) != 0 {
		t.Error("the rate beyond the schedule is not 6")
	}
}

func TestAnExpiredRateReturnsOnlyWithTheNextSchedule(t *testing.T) {
	s := scheduled(step(forever, 10, 0))
	s.Delegate(0, 0, "a", profile{until(5, 4), until(9, 0)})
	if local := listed(s.Share, 5); s.Lapsed(4) || !s.Lapsed(5) || local[0] != 6 {
		t.Errorf("lapsed %t and %t, with the share %v", s.Lapsed(4), s.Lapsed(5), local)
	}
	s.Set(5, []bucket.Step{step(forever, 10, 0)})
	if local := listed(s.Share, 5); s.Lapsed(9) || local[0] != 10 {
		t.Errorf("lapsed %t, with the share %v", s.Lapsed(9), local)
	}
}

func TestARateBeyondItsClassIsTakenFromTheLowestOtherClass(t *testing.T) {
	st := step(forever, 5, 5, 5)
	st.Carvable = rates{15, 3, 5}
	s, local := scheduled(st), make(rates, 3)
	if !s.Delegate(0, 0, "a", profile{until(9, 12)}) || s.Share(0, local) != 3 || !slices.Equal(local, rates{0, 3, 0}) {
		t.Errorf("got %v", local)
	}
	if beyond, below := s.Revocable(0, 0), s.Revocable(0, 1); beyond != 10 || below != 0 || s.ShareWithDelegated(0, nil) != 15 || s.Delegated(0, nil) != 12 {
		t.Errorf("%d and %d are revocable", beyond, below)
	}
}

func TestAScheduleIsShortIfAnyStepIsBelowTheUncoveredDelegations(t *testing.T) {
	for name, c := range map[string]struct {
		steps  []bucket.Step
		covers []int64
		want   int64
	}{
		"enough":             {[]bucket.Step{step(9, 4), step(forever, 0)}, nil, 0},
		"too little":         {[]bucket.Step{step(9, 3), step(forever, 0)}, nil, 1},
		"it drops too early": {[]bucket.Step{step(8, 4), step(forever, 0)}, nil, 1},
		"covered":            {[]bucket.Step{step(9, 3)}, []int64{2, 1}, 0},
		"no longer covered":  {[]bucket.Step{step(9, 3)}, []int64{1}, 1},
	} {
		s := scheduled(step(forever, 10))
		s.Delegate(0, 0, "a", profile{until(9, 4)})
		s.Reserve(0, 100, 9) // a restarted node need not have this yet
		for _, end := range c.covers {
			s.Cover(end)
		}
		s.Set(1, c.steps)
		if got := s.Short(); got != c.want || listed(s.Share, 1)[0] != 0 {
			t.Errorf("%s: got %d, and the share %v", name, got, listed(s.Share, 1))
		}
	}
}

func TestAProxyTakesOverReservedRateWithoutChangingTheTotal(t *testing.T) {
	s := unscheduled(2)
	s.Reserve(0, 6, 10)
	for _, steps := range [][]bucket.Step{nil, {step(9, 10, 10), step(forever, 5, 0)}} {
		s.Set(0, steps)
		if _, ok := s.TakeOver(0, 0, "a", 1); ok {
			t.Errorf("taken over, although %v does not cover the reserve", steps)
		}
	}
	s.Set(0, []bucket.Step{step(forever, 10, 10)})
	if local := listed(s.ShareWithDelegated, 0); !slices.Equal(local, rates{14, 10, 4}) || s.Lasting() != 20 {
		t.Errorf("got %v of %d", local, s.Lasting())
	}
	s.Delegate(0, 0, "a", profile{until(5, 3), until(15, 1)})
	before := s.DelegatedProfile(0)
	for _, c := range []struct {
		rate allocator.Rate
		want int64
	}{{0, 0}, {7, 0}, {4, 10}, {3, 0}} {
		if end, ok := s.TakeOver(0, 0, "a", c.rate); end != c.want || ok != (c.want > 0) {
			t.Errorf("%d: got %d, %t", c.rate, end, ok)
		}
	}
	for at, want := range map[int64]rates{0: {9, 7, 0}, 5: {7, 5, 0}, 10: {1, 1, 0}, 15: {0, 0, 0}} {
		if got := listed(s.Delegated, at); !slices.Equal(got, want) || !slices.Equal(s.DelegatedProfile(0), before) {
			t.Errorf("at %d: got %v, want %v", at, got, want)
		}
	}
}

func TestASuccessorKeepsWithholdingTheRatesOfRemovedClasses(t *testing.T) {
	s, next := scheduled(step(forever, 10, 10)), unscheduled(2)
	s.Delegate(0, 0, "a", profile{until(9, 3)})
	s.Delegate(0, 1, "a", profile{until(9, 4)})
	s.Reserve(0, 1, 9)
	next.Inherit(s, s.Retire(1), []int{1, -1}, []bucket.Step{step(forever, 10, 10)})
	if delegated, local := listed(next.Delegated, 1), listed(next.Share, 1); !slices.Equal(delegated, rates{8, 4, 0}) || !slices.Equal(local, rates{12, 6, 6}) {
		t.Errorf("got %v beside %v", delegated, local)
	}
	if s.Delegate(1, 0, "b", profile{until(9, 1)}) {
		t.Error("the retired schedule still delegates")
	}
}
