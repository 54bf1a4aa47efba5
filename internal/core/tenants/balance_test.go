package tenants

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

func TestInventedNamesNeitherFillMemoryNorEraseANamedTenantsCredits(t *testing.T) {
	var c credits
	c.configure(time.Minute)
	named := map[epoch.TenantID]float64{1: 1}
	for id := range epoch.TenantID(2 * maxKnown) {
		c.save(id, 0)
		c.advance(0.2, 100)
		c.trim(named)
	}
	if credit := c.restore(1); len(c.absent) > maxKnown || credit < 5990 || credit > 6001 || c.restore(2) != 0 {
		t.Errorf("%d are remembered, and the named one is owed %v, want a minute of 100/s", len(c.absent), credit)
	}
}
