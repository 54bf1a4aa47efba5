package enforce_test

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"testing"

	"golang.org/x/time/rate"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/base/clock"
)

// lockedMap is the usual way to keep one golang.org/x/time/rate limiter per key.
type lockedMap struct {
	mu sync.RWMutex
	m  map[string]*rate.Limiter
}

func (l *lockedMap) allow(key string) bool {
	l.mu.RLock()
	lim := l.m[key]
	l.mu.RUnlock()
	if lim == nil {
		l.mu.Lock()
		if lim = l.m[key]; lim == nil {
			lim = rate.NewLimiter(1e6, 1e6)
			l.m[key] = lim
		}
		l.mu.Unlock()
	}
	return lim.Allow()
}

// BenchmarkTenants decides for 10,000 tenants in random order. Each decision reads the clock,
// hashes the tenant's name, charges tenant, class and budget, and counts demand. The baseline is a
// map of golang.org/x/time/rate limiters, which charges one bucket and counts nothing.
func BenchmarkTenants(b *testing.B) {
	const tenants = 10_000
	names := make([]string, tenants)
	for i := range names {
		names[i] = fmt.Sprintf("tenant-%d", i)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	order := make([]int32, 1<<16)
	for i := range order {
		order[i] = rng.Int32N(tenants)
	}
	run := func(name string, decide func(tenant int32) bool) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := range tenants {
				decide(int32(i))
			}
			i := 0
			for b.Loop() {
				if !decide(order[i&(1<<16-1)]) {
					b.Fatal("refused")
				}
				i++
			}
		})
	}
	clk := clock.NewBoot()
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Tenants: []enforce.TenantConfig{{Share: 500_000}, {}}}, clk.Now())
	l.Schedule().Set(clk.Now(), perSecond(wide, wide))
	for l.Quota(clk.Now(), 0).Full > 0 { // let the buckets fill
	}
	seed := maphash.MakeSeed()
	hashes, places := make([]uint64, tenants), make([]keyed.Place, tenants)
	for i := range hashes {
		hashes[i] = keyed.Hash(seed, names[i])
	}
	m := &lockedMap{m: map[string]*rate.Limiter{}}
	run("xtimerate", func(t int32) bool { return m.allow(names[t]) })
	run("named", func(t int32) bool {
		return l.DecideRequest(clk.Relaxed(), &enforce.Request{Cost: 1, Tenant: keyed.Hash(seed, names[t])}, nil).OK
	})
	fair := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Fair: []*tenant.FairConfig{{}, nil}}, 0)
	fair.Schedule().Set(0, perSecond(wide, wide))
	run("fair", func(t int32) bool {
		return fair.DecideRequest(clk.Relaxed(), &enforce.Request{Cost: 1, Tenant: keyed.Hash(seed, names[t]), Name: names[t]}, nil).OK
	})
	run("held", func(t int32) bool {
		return l.DecideRequest(clk.Relaxed(), &enforce.Request{Cost: 1, Tenant: hashes[t]}, &places[t]).OK
	})
}
