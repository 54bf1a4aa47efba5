package seats

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func room(total, perTenant, queue int) *Room {
	r := &Room{}
	r.SetLimits(Limits{Total: func() int { return total }, PerTenant: perTenant, Queue: queue, Timeout: time.Second})
	return r
}

func TestATenantCannotKeepOthersOutByFillingTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := room(2, 0, 3), time.Now()
		var answers []chan error
		for _, tenant := range []uint64{1, 1, 1, 1, 1, 2} {
			result := make(chan error, 1)
			answers = append(answers, result)
			go func() { result <- r.Enter(t.Context(), tenant) }()
			synctest.Wait()
		}
		want := func(i int, want error, after time.Duration) {
			t.Helper()
			if err := <-answers[i]; !errors.Is(err, want) || time.Since(began) != after {
				t.Errorf("request %d: %v after %v, want %v after %v", i, err, time.Since(began), want, after)
			}
		}
		want(4, ErrFull, 0)
		r.Leave(1)
		want(5, nil, 0)
		r.Leave(1)
		want(2, nil, 0)
		want(3, ErrFull, time.Second)
	})
}

func TestLimitsAreReachedNeverExceededAndNothingIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := room(5, 2, 8)
		var all atomic.Int64
		var byTenant [4]atomic.Int64
		var reached atomic.Bool
		var clients sync.WaitGroup
		for i := range uint64(24) {
			clients.Go(func() {
				random := rand.New(rand.NewPCG(i, 0))
				some := func() time.Duration { return time.Duration(random.IntN(4)) * time.Second / 2 }
				for range 100 {
					ctx, cancel := context.WithTimeout(t.Context(), some())
					if r.Enter(ctx, 1+i%4) == nil {
						n, own := all.Add(1), byTenant[i%4].Add(1)
						reached.CompareAndSwap(false, n == 5 && own == 2)
						if n > 5 || own > 2 {
							t.Errorf("%d in flight, %d of one tenant", n, own)
						}
						time.Sleep(some())
						all.Add(-1)
						byTenant[i%4].Add(-1)
						r.Leave(1 + i%4)
					}
					cancel()
					time.Sleep(some())
				}
			})
		}
		clients.Wait()
		if !reached.Load() || r.taken != 0 || len(r.tenants) != 0 || r.Waiting() != 0 {
			t.Errorf("reached %v; left: %d seats, %v", reached.Load(), r.taken, r.tenants)
		}
	})
}
