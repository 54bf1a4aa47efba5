package enforce_test

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

// used sums the units that Collect reports, by tenant name.
type used map[string]int64

func (sums used) collect(l *enforce.Limiter) {
	for _, u := range l.Tenants(0).Fair().Collect() {
		sums["(all)"] += u.Used
		if !u.Rest {
			sums[u.Name] += u.Used
		}
	}
}

func setRules(t *testing.T, l *enforce.Limiter, rules map[string]tenant.Rule) {
	t.Helper()
	if err := l.Tenants(0).Fair().SetRules(rules); err != nil {
		t.Error(err)
	}
}

func TestFairKeepsTheBoundUnderConcurrentUse(t *testing.T) {
	l, sums := limiter(fairClass(tenant.FairConfig{Keys: 100, RetryBudget: 2e6}), perSecond(2000)), used{}
	var clock, admitted atomic.Int64
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			for i := range 10_000 {
				r := requestOf(strconv.Itoa(i%(1+worker*worker*50)), 1)
				r.Flow = enforce.FlowOf(uint64(i%7), enforce.Normal)
				if l.DecideRequest(clock.Add(ms/10), &r, nil).OK {
					admitted.Add(1)
				}
				if worker == 0 && i%1000 == 0 {
					sums.collect(l)
					setRules(t, l, map[string]tenant.Rule{strconv.Itoa(i / 1000): {Weight: 2000}})
				}
			}
		})
	}
	wg.Wait()
	// A worker that is paused while its tenant's account is freed can leave one count uncollected.
	sums.collect(l)
	if admitted.Load() > 8000 || uint64(admitted.Load()-sums["(all)"]) > 30 {
		t.Errorf("%d admitted of at most 8000, and %d collected", admitted.Load(), sums["(all)"])
	}
}
