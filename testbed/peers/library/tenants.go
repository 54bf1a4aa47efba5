package library

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"sync"

	"golang.org/x/time/rate"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	tenantCount = 10_000
	// orderSize is the length of the repeating sequence of tenants. It is a power of two, and too
	// long for the CPU to predict the sequence.
	orderSize  = 1 << 16
	tenantRate = 1_000_000 // units per second of each tenant
)

// tenants holds a Subak class with a bucket per tenant, a map of limiters to compare it with, and
// the uniformly random tenant sequence that both get.
type tenants struct {
	*subject
	names   []string
	seed    maphash.Seed
	handles []*limit.Tenant
	order   []uint16
	at      [4]int // position of each loop in order
	others  limiters
}

func newTenants(now func() int64) *tenants {
	return tenantsOf(now, enforce.LimiterConfig{Tenants: []enforce.TenantConfig{
		{Rate: tenantRate * allocator.Unit, Burst: 10 * burst, Keys: 10 * tenantCount}, {},
	}})
}

func tenantsOf(now func() int64, cfg enforce.LimiterConfig) *tenants {
	t := &tenants{
		subject: newSubject(now, high, cfg),
		seed:    maphash.MakeSeed(),
		others:  limiters{perSecond: tenantRate, burst: 10 * tenantRate, all: map[string]*rate.Limiter{}},
	}
	for i := range tenantCount {
		t.names = append(t.names, fmt.Sprintf("customer-%05d", i))
		t.handles = append(t.handles, t.class.For(t.names[i]))
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range orderSize {
		t.order = append(t.order, uint16(rng.IntN(tenantCount)))
	}
	t.byName(10 * tenantCount) // warm up, so that the benchmark measures known tenants
	return t
}

// next returns the position of loop l in the tenant sequence, and advances it by n.
func (t *tenants) next(l, n int) int {
	at := t.at[l]
	t.at[l] += n
	return at
}

func (t *tenants) byName(n int) (admitted int) {
	at := t.next(0, n)
	for i := range n {
		if t.class.Decide(limit.Call{Tenant: t.names[t.order[(at+i)%orderSize]]}).OK {
			admitted++
		}
	}
	return admitted
}

// byKey is like byName, but calls the limiter directly instead of through package limit.
func (t *tenants) byKey(n int) (admitted int) {
	at := t.next(3, n)
	for i := range n {
		key := keyed.Hash(t.seed, t.names[t.order[(at+i)%orderSize]])
		if t.limiter.DecideRequest(t.now(), &enforce.Request{Cost: 1, Tenant: key}, nil).OK {
			admitted++
		}
	}
	return admitted
}

func (t *tenants) byHandle(n int) (admitted int) {
	at := t.next(1, n)
	for i := range n {
		if t.handles[t.order[(at+i)%orderSize]].Allow() {
			admitted++
		}
	}
	return admitted
}

func (t *tenants) byMap(n int) (admitted int) {
	at := t.next(2, n)
	for i := range n {
		if t.others.allow(t.names[t.order[(at+i)%orderSize]]) {
			admitted++
		}
	}
	return admitted
}

// tenants measures one decision for one of 10,000 tenants.
func (s Scale) tenants() []measure.Case {
	// Built lazily, because creating the tenants is slow.
	t := sync.OnceValue(func() *tenants { return newTenants(precise()) })
	fair := sync.OnceValue(func() *tenants {
		return tenantsOf(precise(), enforce.LimiterConfig{Fair: []*tenant.FairConfig{{Weights: map[string]tenant.Weight{"customer-00001": 3000}}, nil}})
	})
	const theirs = "RWMutex map of x/time/rate"
	// Use longer batches, so that the cache misses after switching from another limiter are
	// negligible.
	s.Batch, s.Batches = 10*s.Batch, (s.Batches+1)/2
	return []measure.Case{{
		ID: "library/tenants", What: "one decision for one of 10,000 tenants, uniform, one goroutine", Show: nanos, Batches: s.Batches,
		Sides: []measure.Side{
			s.side("Class.Decide, by name", admits, func(n int) int { return t().byName(n) }),
			s.side("Class.For, held", admits, func(n int) int { return t().byHandle(n) }),
			s.side(theirs, admits, func(n int) int { return t().byMap(n) }),
			s.side("Limiter.DecideRequest, by name", admits, func(n int) int { return t().byKey(n) }),
			s.side("Class.Decide, by name, fair", admits, func(n int) int { return fair().byName(n) }),
		},
		Expectations: []measure.Expectation{
			atMost("library/tenants", "10,000 tenants by name, beside an RWMutex map of x/time/rate", 0, 2, 0.62),
			atMost("library/tenants-handle", "10,000 tenants through held handles", 1, 2, 0.35),
			atMost("library/tenants-fair", "10,000 tenants by name in a fair class", 4, 2, 0.62),
			reportOnly("library/tenants-raw", "by name, clock and limiter asked directly", 3, 2),
		},
	}}
}
