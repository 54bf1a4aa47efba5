// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package tenant_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/enforce/tenant"
)

const sec = int64(time.Second)

// class is one class with two cores, and the limiter that decides on its requests.
type class struct {
	*enforce.Limiter
	buckets *bucket.Group
	tenants *tenant.Table
}

func newClass(each bucket.TenantRateConfig, fair *tenant.FairConfig) class {
	cfg := enforce.LimiterConfig{Classes: 1, Cores: 2, Clients: -1, Fair: []*tenant.FairConfig{fair}}
	if each.Share != 0 || each.Rate != 0 {
		cfg.Tenants = []enforce.TenantConfig{{Share: each.Share, Base: each.Base, Rate: each.Rate, Burst: each.Burst, Period: each.Period, Keys: 4}}
	}
	l := enforce.NewLimiter(cfg, 0)
	return class{l, l.Buckets(), l.Tenants(0)}
}

func (c class) set(now, thousands int64) {
	rate := allocator.Rate(1000*thousands) * allocator.Unit
	c.buckets.SetSchedule(now, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
}

// lease makes decisions on one core until that core is leased tokens.
func (c class) lease(now int64) {
	own := c.buckets.StripeOf(0, 0)
	for range 3000 {
		c.buckets.Take(own, now, 0, 1)
		own.CountAdmitted(c.buckets, 1, false, false)
	}
}

func TestFairFastPathGivesTheSameTagsAndCounts(t *testing.T) {
	play := func(quick, leased bool) (tags []uint64, uses []tenant.Use, hits int) {
		c := newClass(bucket.TenantRateConfig{}, &tenant.FairConfig{Weights: map[string]tenant.Weight{"1": 3000}, Burst: time.Second, Keys: 100_000})
		c.set(0, 1_000_000)
		f, rng := c.tenants.Fair(), rand.New(rand.NewPCG(1, 2))
		c.tenants.AdvanceRound(2 * sec)
		if leased {
			c.lease(2 * sec)
		}
		for i := range 40_000 {
			n := rng.IntN(1 + rng.IntN(8000))
			r := enforce.Request{Cost: 1 + rng.Int64N(3), Tenant: uint64(2 + n), Name: strconv.Itoa(n)}
			if quick && f.Try(2*sec, &r) {
				hits++
			} else {
				(&enforce.Ticket{Limiter: c.Limiter, Request: r}).Decide(2 * sec)
			}
			tags = append(tags, f.TagOf(r.Tenant))
			if i%10_000 == 9999 {
				uses = append(uses, f.Collect()...)
				f.SetRules(map[string]tenant.Rule{r.Name: {Weight: 500}})
			}
		}
		return tags, uses, hits
	}
	for _, leased := range []bool{true, false} {
		wantTags, wantUses, _ := play(false, leased)
		if tags, uses, hits := play(true, leased); !slices.Equal(tags, wantTags) || !slices.Equal(uses, wantUses) || hits < 5000 {
			t.Errorf("same tags: %v, same counts: %v, after %d quick decisions", slices.Equal(tags, wantTags), slices.Equal(uses, wantUses), hits)
		}
	}
}

func TestTryDecidesAsATicket(t *testing.T) {
	type counts struct {
		bucket.Counts
		excess int64
	}
	for _, each := range []bucket.TenantRateConfig{{Rate: 1000e6}, {Share: 1}} {
		play := func(try bool) (admitted []bool, n counts, hits int) {
			c := newClass(each, nil)
			rng, places := rand.New(rand.NewPCG(1, 2)), make([]keyed.Place, 10)
			c.set(0, 1_000_000)
			for i := range int64(20_000) {
				now, k := 2*sec+i*sec/10_000, rng.IntN(1+rng.IntN(len(places)))
				if i%1000 == 0 {
					c.set(now, 1_000_000+50*i)
					if i%2000 == 0 { // Try admits without a lease too
						c.lease(now)
					}
				}
				r := enforce.Request{Cost: rng.Int64N(5), Tenant: repeat.Mix(uint64(k), 0)}
				switch {
				case !try:
					admitted = append(admitted, (&enforce.Ticket{Limiter: c.Limiter, Request: r}).Decide(now))
				case c.tenants.TryAt(now, r.Cost, r.Tenant, &places[k]):
					admitted, hits = append(admitted, true), hits+1
				default:
					admitted = append(admitted, c.DecideRequest(now, &r, &places[k]).OK)
				}
			}
			n.Counts = c.buckets.Counts(0)
			n.excess, _ = c.tenants.Counts()
			return admitted, n, hits
		}
		want, wantCounts, _ := play(false)
		if got, n, hits := play(true); !slices.Equal(got, want) || n != wantCounts || hits < 2000 || n.excess == 0 {
			t.Errorf("%+v: same verdicts: %v; %+v, want %+v, after %d hits", each, slices.Equal(got, want), n, wantCounts, hits)
		}
	}
}

// When the first request arrives after a loan from a peer has expired, the rates that included the
// loan are still installed.
func TestTryGrantsATenantNothingOfALoanThatHasEnded(t *testing.T) {
	for name, p := range map[string]*keyed.Place{"by key": nil, "by place": {}} {
		c := newClass(bucket.TenantRateConfig{Share: 500_000}, nil)
		c.buckets.SetSchedule(0, []bucket.Step{
			{Until: 2 * sec, Total: 1000e6, Classes: []allocator.Rate{1000e6}},
			{Until: math.MaxInt64, Total: 10e6, Classes: []allocator.Rate{10e6}},
		})
		decide := func(now, cost int64) bool { return c.DecideRequest(now, &enforce.Request{Cost: cost, Tenant: 7}, p).OK }
		if !decide(sec, 1) {
			t.Fatalf("%s: refused during the loan", name)
		}
		if decide(10*sec, 8) {
			t.Errorf("%s: a bound of 5 has paid 8", name)
		}
		if !decide(11*sec, 1) {
			t.Errorf("%s: the tenant is locked out", name)
		}
	}
}
