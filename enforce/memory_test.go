//go:build !race

package enforce_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// This test is not parallel, because it measures the allocations of the entire process.
func TestTheMemoryOfTenantsFollowsUse(t *testing.T) {
	cfg := fairClass(tenant.FairConfig{RetryBudget: 2e6})
	cfg.Tenants, cfg.Cores = []enforce.TenantConfig{{Rate: perSecond(10)[0].Total}}, 1
	for _, c := range []struct{ tenants, maxKiB uint64 }{{0, 16}, {3, 128}, {100, 3 << 10}, {200_000, 13 << 10}} {
		requests := make([]enforce.Request, c.tenants)
		for i := range requests {
			requests[i] = requestOf(fmt.Sprint("tenant-", i), 1)
			requests[i].Client = requests[i].Tenant
		}
		got := allocatedBy(func() {
			l := limiter(cfg, perSecond(100))
			for i := range 2 * len(requests) {
				l.DecideRequest(1e9, new(requests[i/2]), nil)
			}
		})
		t.Logf("%d tenants: %d KiB", c.tenants, got>>10)
		if got>>10 > c.maxKiB {
			t.Errorf("%d tenants take %d KiB, want at most %d", c.tenants, got>>10, c.maxKiB)
		}
	}
}
