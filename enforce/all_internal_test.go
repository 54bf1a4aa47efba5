package enforce

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

func TestChargesAreRefundedIfTokensVanishAfterTheCheck(t *testing.T) {
	const now = 2 * int64(time.Second)
	var ls [2]*Limiter
	for i := range ls {
		ls[i] = NewLimiter(LimiterConfig{Classes: 2, Tenants: []TenantConfig{{}, {Share: 800_000, Keys: 10}}}, 0)
		ls[i].Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 30e6, Classes: []allocator.Rate{20e6, 10e6}}})
	}
	ts := []Ticket{
		{Limiter: ls[0], Request: Request{Class: 1, Cost: 7, Tenant: 3}},
		{Limiter: ls[0], Request: Request{Class: 0, Cost: 3}, Peek: true},
		{Limiter: ls[1], Request: Request{Class: 0, Cost: 1}},
	}
	for i := range ts {
		ts[i].Check(now, ts[:i])
		if !ts[i].OK() {
			t.Fatalf("ticket %d: %v", i, ts[i].Cause())
		}
	}
	ls[1].Decide(now, 0, 20)
	if takeAll(now, ts) || ts[2].Cause() != cause.Class {
		t.Errorf("took what is not there: %v", ts[2].Cause())
	}
	v := ls[0].buckets.At(now)
	got := [4]int64{v.Tokens(bucket.Budget), v.Tokens(0), v.Tokens(1), ts[0].Left(now).Remaining}
	if want := [4]int64{30e6, 20e6, 10e6, 8}; got != want {
		t.Errorf("budget, classes and tenant hold %v, want %v as before", got, want)
	}
}
