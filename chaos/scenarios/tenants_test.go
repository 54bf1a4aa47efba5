package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A tenant's cap may be a fraction of its class's current share, but must never fall below the same
// fraction of the class's base share. Otherwise the cap would shrink indefinitely, because the
// share follows the demand, and the cap limits the demand when there are few tenants.
func TestTenantsThatGetAPartOfAClassGetItOfItsBaseToo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 17, func() *epoch.Document {
		doc := fiveNodes()
		b := &doc.Budgets[0]
		b.Tenants = []epoch.Tenants{
			{Class: b.Spec.Classes[0].Name, Rate: 5 * allocator.Unit, Keys: 10},
			{Class: b.Spec.Classes[1].Name, SharePPM: 100_000, Keys: 10},
		}
		return doc
	})
	w.start()
	for _, h := range w.hosts[1:] {
		h.load[0], h.load[1] = 20_000, 20_000
	}
	w.run(5 * time.Second)
	h := w.hosts[0]
	b := h.Core.Budgets()[0]
	base := b.Alloc.Base(1, h.Core.Position())
	// Only one tenant sends at this node, while all other nodes are saturated.
	admitted := 0
	w.during = nil
	for range 2000 {
		w.run(5 * time.Millisecond)
		for range 10 {
			if b.Limiter.DecideRequest(w.Now, &enforce.Request{Class: 1, Cost: 1, Tenant: 7}, nil).OK {
				admitted++
			}
		}
	}
	if want := int(base / allocator.Unit); admitted < want*9/10 || admitted > want*12/10 { // a tenth of the base for 10 s
		t.Errorf("%d admitted in 10 s, want a tenth of the base of %d/s", admitted, want)
	}
}
