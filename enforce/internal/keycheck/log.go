package keycheck

import (
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
)

// logAmount adds to an access log entry the amount that was reported to the client, such as
// 100/min, and the setting that it came from. It logs the request's plan only if that is a
// configured plan that supplied the amount, so the entry contains no client-controlled text.
func (o Outcome) logAmount(e *accesslog.Entry, result *keyapi.Result) {
	for i := range o.items {
		it := &o.items[i]
		if it.Name != result.Name || it.key.ID != result.Key || it.refusal == cause.BadKey {
			continue
		}
		if result.Limit.Unit == binding.ConcurrentUnit { // the same for all keys
			e.KeyAmount.Units, e.KeySource = result.Limit.Quota, string(keylimit.FromDefault)
			return
		}
		source := it.Source(it.key, it.plan)
		e.KeySource = string(source)
		e.KeyUnit = it.Unit
		e.KeyBlocked = it.refusal == cause.Blocked
		if source == keylimit.FromPlan {
			e.KeyPlan = it.PlanNamed(it.plan)
		}
		for k := it.chargeSpan.from; k < it.chargeSpan.to; k++ {
			if a := o.charges[k].Amount; a.Units == result.Limit.Quota && it.Length(a) == result.Limit.Window {
				e.KeyAmount = a
			}
		}
		return
	}
}

// className returns the request's class in the named limit or, if that has no classes, in the first
// limit that has some. The limit with the least remaining is often one per visitor.
func (o Outcome) className(limit string) (name string) {
	for i := 0; o.inClass && i < len(o.items); i++ {
		it := &o.items[i]
		if it.classes == nil || it.outgoing {
			continue
		}
		if name == "" || it.Name == limit {
			name = it.Classes[it.class].Name
		}
	}
	return name
}
