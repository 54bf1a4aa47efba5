package bucket_test

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/enforce/tenant"
)

const sec = int64(time.Second)

// newAdmitter returns an admit.Limiter for the given buckets, and its table of early retries.
func newAdmitter(g *bucket.Group) (*admit.Limiter, *repeat.Table) {
	tenants, repeats := make([]*tenant.Table, g.Classes()), repeat.NewTable(64)
	for k := range tenants {
		tenants[k] = tenant.NewTable(g, k, 100, nil, 0)
	}
	return admit.New(delegation.New(g), tenants, repeats, false), repeats
}

func TestATenantIsPaidForByTheLeaseAndBoundedByItsBucket(t *testing.T) {
	const each = 100
	g := bucket.NewGroup(bucket.Config{Classes: 1, Cores: 2, TenantRates: []bucket.TenantRateConfig{{Rate: each * allocator.Unit, Burst: time.Second}}}, 0)
	l, repeats := newAdmitter(g)
	bucket.Set(g, 0, bucket.SharesOf(1000))
	var p keyed.Place
	r := admit.Request{Tenant: 7, Cost: 1}
	l.DecideRequest(sec, &r, &p) // caches the bucket's location in p
	bucket.LeaseNow(g, 10*sec, 0)
	for core := range g.Cores() { // prepare every core, since the test may run on any of them
		g.Take(g.StripeOf(core, 0), 10*sec, 0, 1)
	}
	words, left := g.Word(0), bucket.InStripes(g)
	if left < 4*each {
		t.Fatalf("%d units in leases", left)
	}
	repeats.Refused(10*sec, repeat.Mix(9, 0), repeat.Mark{}, time.Second)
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
		if v := l.DecideRequest(10*sec, &r, &p); v != (admit.Verdict{OK: true}) {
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
	if got, want := g.Counts(0), (bucket.Counts{Offered: each, Admitted: 1 + each, Retries: 1}); got != want || excess != each {
		t.Errorf("%+v and an excess of %d, want %+v and %d", got, excess, want, each)
	}
}

func TestDecisionsAllocateNothing(t *testing.T) {
	g := bucket.NewGroup(bucket.Config{Classes: 2, Cores: 4, Coarse: true}, 0)
	l, _ := newAdmitter(g)
	bucket.Set(g, 0, bucket.SharesOf(1000, 0))
	bucket.LeaseNow(g, sec, 0)
	now := sec
	for class := range 2 { // one class has plenty of tokens, the other has none
		if n := testing.AllocsPerRun(10_000, func() {
			now++
			l.Prepaid(class, 1)
			l.Decide(now, class, 1)
			l.DecideRequest(now, &admit.Request{Class: class, Cost: 1, Client: 7}, nil)
		}); n != 0 {
			t.Errorf("class %d: %v allocations", class, n)
		}
	}
}

func TestWhatIsPrepaidIsCountedAndCharged(t *testing.T) {
	g := bucket.PrepaidOf(true)
	l, _ := newAdmitter(g)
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
	g := bucket.NewGroup(bucket.Config{Classes: 2, Burst: time.Duration(burst), Coarse: true}, 0)
	l, _ := newAdmitter(g)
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
