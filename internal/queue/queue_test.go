package queue

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fixture is a wait queue in front of one bucket that earns a token each millisecond, in virtual
// time.
type fixture struct {
	Queue
	calls sync.WaitGroup

	mu       sync.Mutex
	emptyAt  time.Time // when the bucket had, or will have, no tokens
	served   []string
	outcomes map[EndReason]int
	looks    int
}

func newFixture() *fixture { return &fixture{emptyAt: time.Now(), outcomes: map[EndReason]int{}} }

func (s *fixture) take(name string, cost int64) AttemptResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.looks++
	due := s.emptyAt.Add(time.Duration(cost) * time.Millisecond)
	if wait := time.Until(due); wait > 0 {
		return AttemptResult{Shared: true, RetryAfter: wait}
	}
	s.emptyAt, s.served = due, append(s.served, name)
	return AttemptResult{Done: true}
}

func (s *fixture) start(ctx context.Context, c Call, try func(Depth) AttemptResult) {
	s.calls.Go(func() {
		outcome, _ := s.Wait(ctx, c, try)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.outcomes[outcome]++
	})
	synctest.Wait()
}

func (s *fixture) send(ctx context.Context, name string, c Call) {
	s.start(ctx, c, func(Depth) AttemptResult { return s.take(name, c.Cost) })
}

func of(tenant uint64, cost int64) Call {
	return Call{LaneKey: LaneKey{Tenant: tenant}, Cost: cost, Most: time.Hour}
}

func (s *fixture) end(t *testing.T) {
	t.Helper()
	s.calls.Wait()
	if n := len(s.lanes) + len(s.turns) + len(s.short) + len(s.occupancy); n != 0 || !s.Empty() {
		t.Errorf("the empty queue keeps %d entries", n)
	}
}

func TestATenantIsServedInOrderAndOnlyItsHeadTries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture()
		var want []string
		for i := range 500 {
			want = append(want, fmt.Sprint(i))
			s.send(t.Context(), want[i], of(1, int64(10+i%7*100)))
		}
		s.end(t)
		if !slices.Equal(s.served, want) || s.looks > 2*len(want) {
			t.Errorf("%d attempts served %v", s.looks, s.served)
		}
	})
}

func TestTenantsGetEqualPartsWhateverTheirCallsCostAndHoweverManyKeysTheyHave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture()
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		costs := map[string]int64{"small": 10, "large": 200, "keys": 10}
		for i := range 600 {
			s.send(ctx, "small", of(1, costs["small"]))
			s.send(ctx, "large", of(2, costs["large"]))
			keyed := of(3, costs["keys"])
			keyed.Keys = uint64(i % 20)
			s.send(ctx, "keys", keyed)
		}
		s.end(t)
		got := map[string]int64{}
		for _, name := range s.served {
			got[name] += costs[name]
		}
		for name := range costs {
			if got[name] < 1800 || got[name] > 2200 {
				t.Errorf("of 6000 tokens, the tenants got %v", got)
			}
		}
	})
}

func TestLanesRefusedByAFairLimitHoldNoTurnButCountAsBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture()
		ctx, cancel := context.WithCancel(t.Context())
		var crowds [2]Depth
		for i := range 6 {
			s.start(ctx, of(uint64(i%2), 1), func(c Depth) AttemptResult {
				crowds[i%2] = c
				return AttemptResult{Shared: true, Fair: true, RetryAfter: time.Second}
			})
		}
		ahead := s.Ahead(LaneKey{Tenant: 2})
		time.Sleep(2 * time.Second)
		cancel()
		s.end(t)
		if ahead || crowds != [2]Depth{{3, 6}, {3, 6}} {
			t.Errorf("a new tenant must queue: %v; the heads saw %v", ahead, crowds)
		}
	})
}

func TestALargeCallIsServedDespiteAStreamOfNewTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture()
		for i := range uint64(1000) {
			s.send(t.Context(), "small", of(10+i, 10))
			if i == 3 {
				s.send(t.Context(), "large", of(1, 50))
			}
			time.Sleep(8 * time.Millisecond)
		}
		s.end(t)
		if slices.Index(s.served, "large") > 50 {
			t.Errorf("the large call was number %d", slices.Index(s.served, "large"))
		}
	})
}

func TestALaneBlockedByItsOwnLimitDelaysNoOtherAndIsNoBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newFixture(), time.Now()
		held := Call{LaneKey: LaneKey{Tenant: 1, Keys: 1}, Most: time.Minute}
		for range 5 {
			s.start(t.Context(), held, func(Depth) AttemptResult { return AttemptResult{RetryAfter: time.Second} })
		}
		if s.Ahead(LaneKey{Tenant: 1, Keys: 2}) || !s.Ahead(held.LaneKey) {
			t.Error("only a call with the same key must go behind them")
		}
		var backlog Depth
		s.Wait(t.Context(), of(1, 10), func(c Depth) AttemptResult { backlog = c; return s.take("free", 10) })
		if took := time.Since(began); took != 10*time.Millisecond || backlog != (Depth{1, 1}) {
			t.Errorf("it took %v, and saw %+v", took, backlog)
		}
		s.end(t)
		if s.outcomes[TimedOut] != 5 {
			t.Errorf("endings: %v", s.outcomes)
		}
	})
}

func TestAFullQueueEvictsForASmallTenantAndAHigherClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stop := newFixture(), make(chan struct{})
		send := func(tenant uint64, class int) EndReason {
			c := Call{LaneKey: LaneKey{Tenant: tenant}, Class: class, Most: time.Second}
			outcome, _ := s.Wait(t.Context(), c, func(Depth) AttemptResult { return AttemptResult{Done: true} })
			return outcome
		}
		fill := func(n int) {
			for range n {
				s.start(t.Context(), Call{LaneKey: LaneKey{Tenant: 1, Keys: 1}, Class: 1, Most: time.Hour, Stop: stop}, func(Depth) AttemptResult { return AttemptResult{RetryAfter: time.Hour} })
			}
		}
		fill(MaxWaiters)
		for _, tc := range []struct {
			tenant uint64
			class  int
			want   EndReason
		}{{1, 1, Full}, {2, 2, Full}, {2, 1, Done}, {1, 0, Done}} {
			if got := send(tc.tenant, tc.class); got != tc.want {
				t.Errorf("%+v: %v", tc, got)
			}
			fill(MaxWaiters - int(s.waiting.Load()))
		}
		close(stop)
		s.end(t)
		if s.outcomes[Full] != 2 || s.outcomes[Stopped] != MaxWaiters {
			t.Errorf("endings: %v", s.outcomes)
		}
	})
}

func TestNoWaitingCallIsLostAsOthersArriveAndLeave(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			s, random, patient := newFixture(), rand.New(rand.NewPCG(seed, 0)), 0
			for range 200 {
				c, name := of(random.Uint64N(4), 1+random.Int64N(20)), "patient"
				c.Keys, c.Pool = random.Uint64N(3), random.Uint64N(2)
				c.PoolIsFair = c.Pool == 0
				if random.IntN(2) == 0 {
					c.Most, name = time.Duration(random.IntN(300))*time.Millisecond, "hasty"
				} else {
					patient++
				}
				own := random.IntN(3)
				s.start(t.Context(), c, func(backlog Depth) AttemptResult {
					if backlog.InLane < 1 || backlog.InPool < backlog.InLane {
						t.Errorf("seed %d: %+v", seed, backlog)
					}
					if own--; own >= 0 {
						return AttemptResult{RetryAfter: 7 * time.Millisecond}
					}
					return s.take(name, c.Cost)
				})
				time.Sleep(time.Duration(random.IntN(8)) * time.Millisecond)
			}
			s.end(t)
			if got := len(slices.DeleteFunc(s.served, func(name string) bool { return name == "hasty" })); got != patient {
				t.Errorf("seed %d: %d of %d were served", seed, got, patient)
			}
		})
	}
}

func TestAStalledCallLetsItsLanePassAndThenGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture()
		servable := time.Now().Add(35 * time.Millisecond)
		s.start(t.Context(), of(1, 20), func(Depth) AttemptResult {
			if wait := time.Until(servable); wait > 0 {
				return AttemptResult{Shared: true, Stalled: true, RetryAfter: wait}
			}
			return s.take("large", 20)
		})
		for i := range 5 {
			s.send(t.Context(), fmt.Sprint(i), of(1, 10))
		}
		s.end(t)
		if want := []string{"0", "1", "2", "large", "3", "4"}; !slices.Equal(s.served, want) {
			t.Errorf("got the order %v, want %v", s.served, want)
		}
	})
}

func TestALargeCallThatWasStalledStillLetsSmallOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, large, began := newFixture(), of(1, 20), time.Now()
		large.Large = true
		s.start(t.Context(), large, func(Depth) AttemptResult {
			if waited := time.Since(began); waited < time.Second {
				return AttemptResult{Stalled: waited == 0, RetryAfter: 10 * time.Millisecond}
			}
			return s.take("large", 20)
		})
		time.Sleep(100 * time.Millisecond)
		s.send(t.Context(), "small", of(1, 10))
		s.end(t)
		if want := []string{"small", "large"}; !slices.Equal(s.served, want) {
			t.Errorf("got the order %v, want %v", s.served, want)
		}
	})
}
