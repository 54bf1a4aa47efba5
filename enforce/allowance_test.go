package enforce_test

import (
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
)

// allowed returns a limiter whose rate is so high that only its daily and monthly allowances limit
// it. The first "day" ends after a minute.
func allowed() (l *enforce.Limiter, today, tomorrow, month *bucket.Purse) {
	a, today, tomorrow, month := &bucket.Allowance{}, &bucket.Purse{}, &bucket.Purse{}, &bucket.Purse{}
	a.Set([]bucket.Window{{{today, 60e9}, {tomorrow, 120e9}}, {{month, 1000e9}}})
	l = enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 8, CoarseClock: true, Allowance: a}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 1e15, Classes: []allocator.Rate{1e15}, Carvable: []allocator.Rate{1e15}}})
	return l, today, tomorrow, month
}

func TestConcurrentRequestsSpendAnAllowanceExactly(t *testing.T) {
	l, today, _, month := allowed()
	today.Add(30_000)
	month.Add(20_000)
	var admitted atomic.Int64
	var callers sync.WaitGroup
	for i := range uint64(4) {
		callers.Go(func() {
			for range 20_000 {
				if l.DecideRequest(5e9, &enforce.Request{Cost: 1, Client: i}, nil).OK {
					admitted.Add(1)
				}
			}
		})
	}
	trimmed := month.Trim(15_000)
	callers.Wait()
	if n := admitted.Load(); n+trimmed != 20_000 || today.Left() != 30_000-n {
		t.Errorf("admitted %d, trimmed %d, and the day has %d left", n, trimmed, today.Left())
	}
}

func TestAnAllowanceFollowsRefundsDebtsReportsAndMidnight(t *testing.T) {
	l, today, tomorrow, month := allowed()
	today.Add(10)
	tomorrow.Add(10)
	month.Add(100)
	r := enforce.Request{Cost: 4}
	refund(l, r, l.DecideRequest(5e9, &r, nil))
	restored(l, r, l.DecideRequest(5e9, &r, nil)).Adjust(5e9, 5)
	l.Report(0, 3, 0)
	if today.Left() != -2 || month.Left() != 88 || peek(l, 5e9, r).OK || l.Quota(5e9, 0).Tokens != 0 {
		t.Errorf("the day has %d left and the month %d, or the debt is ignored", today.Left(), month.Left())
	}
	if l.Schedule().Delegable(5e9, 0, "proxy", 6e9) != 0 || l.Schedule().Delegable(60e9, 0, "proxy", 61e9) == 0 {
		t.Error("want quotas for proxies tomorrow, and none today")
	}
	today.SetFinal(true)
	if wait := ticket(l, enforce.Request{Cost: 1}).RetryAfter(5e9); wait != 55*time.Second {
		t.Errorf("Retry-After is %v", wait)
	}
	if !l.DecideRequest(60e9, &r, nil).OK || l.DecideRequest(120e9, &r, nil).OK {
		t.Error("want tomorrow admitted, and the day after refused while nobody renews the windows")
	}
}
