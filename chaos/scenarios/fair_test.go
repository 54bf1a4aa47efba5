// These tests run on one goroutine, so the race detector would only slow them down.
//go:build slow && !race

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

func sharingWorld(t *testing.T, doc *epoch.Document, tenants epoch.Tenants) *world {
	b := &oneClass(doc).Budgets[0]
	tenants.Class, tenants.Keys = b.Spec.Classes[0].Name, 100
	b.Tenants = []epoch.Tenants{tenants}
	w := newWorld(t, 5, doc.Clone)
	w.poisson = true
	w.start()
	return w
}

func TestALoneTenantBringsItsNodeAllTheShareThatItMayUse(t *testing.T) {
	t.Parallel()
	for want, tenants := range map[int]epoch.Tenants{
		500: {Fair: &epoch.Fair{}},
		250: {Fair: &epoch.Fair{}, SharePPM: 500_000},
		300: {SharePPM: 600_000},
		400: {Rate: 400 * allocator.Unit},
	} {
		w := sharingWorld(t, testDocument(500, 1, 1, 1, 1, 1), tenants)
		busy := w.hosts[0].send(1000, enforce.Request{Tenant: 11, Name: "busy"})
		w.run(5 * time.Second)
		w.measure(20, busy)
		if busy.served < want*97/100 || busy.served > want*105/100 {
			t.Errorf("%d/s, want %d/s", busy.served, want)
		}
	}
}

func TestFiveTenantsAtEachOfFiveNodesGetAFifthEach(t *testing.T) {
	t.Parallel()
	w := sharingWorld(t, testDocument(500, 1, 1, 1, 1, 1), epoch.Tenants{Fair: &epoch.Fair{}})
	var served [5]int
	for _, h := range w.hosts {
		for i, rate := range []float64{400, 40, 40, 60, 80} {
			h.send(rate, enforce.Request{Tenant: uint64(2 + i), Name: fmt.Sprint(i)}).onServed = func() { served[i]++ }
		}
	}
	w.run(15 * time.Second)
	clear(served[:])
	w.run(40 * time.Second)
	t.Log(served)
	for i, n := range served {
		if n < 3960 || n > 4040 {
			t.Errorf("tenant %d: %d in 40 s, want 4000", i, n)
		}
	}
}
