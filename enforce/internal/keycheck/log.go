package keycheck

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
)

// logAmount adds the amount that a line of the access log speaks of, and where that comes from. A plan
// is named only if it has decided, so the line has no text that the client chose.
func (t *Tab) logAmount(e *accesslog.Entry, told *keyapi.Told) {
	for i := range t.items {
		it := &t.items[i]
		if it.Name != told.Name || it.key.ID != told.Key || it.why == cause.BadKey {
			continue
		}
		source := it.Source(it.key, it.plan)
		if e.KeySource, e.KeyUnit, e.KeyBlocked = string(source), it.Unit, it.why == cause.Blocked; source == keylimit.FromPlan {
			e.KeyPlan = it.PlanNamed(it.plan)
		}
		for k := it.own.from; k < it.own.to; k++ {
			if a := t.claims[k].Amount; a.Units == told.Limit.Quota && it.Length(a) == told.Limit.Window {
				e.KeyAmount = a
			}
		}
		return
	}
}
