package bucket_test

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

const sec = int64(time.Second)

func TestATenantIsPaidForByTheLeaseAndBoundedByItsBucket(t *testing.T) {
	const each = 100
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 2, Tenants: []enforce.TenantConfig{{Keys: 100, Rate: each * allocator.Unit, Burst: time.Second}}}, 0)
	g := l.Buckets()
	bucket.Set(g, 0, bucket.SharesOf(1000))
	var p keyed.Place
	r := enforce.Request{Tenant: 7, Cost: 1}
	l.DecideRequest(sec, &r, &p) // caches the bucket's location in p
	const tooLarge = 1e9
	l.DecideRequest(10*sec, &enforce.Request{Cost: tooLarge, Client: 9}, nil)
	bucket.LeaseNow(g, 10*sec, 0)
	for core := range g.Cores() { // prepare every core, since the test may run on any of them
		g.Take(g.StripeOf(core, 0), 10*sec, 0, 1)
	}
	words, left := g.Word(0), bucket.InStripes(g)
	if left < 4*each {
		t.Fatalf("%d units in leases", left)
	}
	for i := range int64(each) {
		r.Client = 0
		if i == 0 {
			r.Client = 9 // a client that was refused before
		}
		if i == 1 && !l.Tenants(0).TryAt(10*sec, 1, 7, &p) {
			t.Fatal("the bucket's location was not cached")
		} else if i == 1 {
			continue
		}
		if v := l.DecideRequest(10*sec, &r, &p); v != (enforce.Verdict{OK: true}) {
			t.Fatalf("number %d: %+v", i+1, v)
		}
	}
	for range each {
		if v := l.DecideRequest(10*sec, &r, &p); v.Cause != cause.Each {
			t.Fatalf("after its tokens: %+v", v)
		}
	}
	if paid := left - bucket.InStripes(g); paid != each || g.Word(0) != words {
		t.Errorf("leases paid %d, want all %d", paid, each)
	}
	excess, _ := l.Tenants(0).Counts()
	if got, want := g.Counts(0), (bucket.Counts{Offered: each + tooLarge, Admitted: 1 + each, Refused: tooLarge, Retries: 1}); got != want || excess != each {
		t.Errorf("%+v and an excess of %d, want %+v and %d", got, excess, want, each)
	}
}

func TestDecisionsAllocateNothing(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Cores: 4, CoarseClock: true}, 0)
	g := l.Buckets()
	bucket.Set(g, 0, bucket.SharesOf(1000, 0))
	bucket.LeaseNow(g, sec, 0)
	now := sec
	for class := range 2 { // one class has plenty of tokens, the other has none
		if n := testing.AllocsPerRun(10_000, func() {
			now++
			l.Prepaid(class, 1)
			l.Decide(now, class, 1)
			l.DecideRequest(now, &enforce.Request{Class: class, Cost: 1, Client: 7}, nil)
		}); n != 0 {
			t.Errorf("class %d: %v allocations", class, n)
		}
	}
}

func TestWhatIsPrepaidIsCountedAndCharged(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, CoarseClock: true}, 0)
	g := bucket.Prepay(l.Buckets())
	before := l.Quota(sec, 0).Tokens
	admitted := int64(0)
	for range 1000 {
		if l.Prepaid(0, 1) || l.Decide(sec, 0, 1).OK {
			admitted++
		}
	}
	if spent, counted := before-l.Quota(sec, 0).Tokens, g.Counts(0).Admitted; admitted != 1000 || counted != 1000 || spent != 1000 {
		t.Errorf("%d admitted, %d counted, %d spent; want 1000", admitted, counted, spent)
	}
}

// All cores decide as fast as they can, on the real clock, against a limit of a hundredth of that
// speed. Every token must be accounted for.
func TestAFloodFromAllCoresGetsRateAndBurstAndNoMore(t *testing.T) {
	start := time.Now()
	now := func() int64 { return int64(time.Since(start)) }
	const rate, burst = 200, sec / 100 // rate is in thousands of units per second
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Burst: time.Duration(burst), CoarseClock: true}, 0)
	g := l.Buckets()
	bucket.Set(g, 0, bucket.SharesOf(rate/2, rate/2))
	var admitted atomic.Int64
	bucket.RunConcurrently(g, 2*g.Cores(), func(*rand.Rand, *bucket.Stripe, int) bool {
		n, t0 := int64(0), now()
		for t0 == now() {
		}
		for i := range 2000 {
			if l.Prepaid(i&1, 1) || l.Decide(now(), i&1, 1).OK {
				n++
			}
		}
		admitted.Add(n)
		return t0 < sec/5
	})
	end := now()
	if got, maximum := admitted.Load(), int64(rate*1000)*(end+burst)/sec; got > maximum {
		t.Errorf("%d admitted in %v, at most %d allowed", got, time.Duration(end), maximum)
	}
	if got := g.Counts(0).Admitted + g.Counts(1).Admitted; got != admitted.Load() {
		t.Errorf("%d counted, %d admitted", got, admitted.Load())
	}
}
