package keycheck

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
)

// A limit that applies only to cleared requests keeps one network from taking the whole class that a
// clearance gives. A request beyond such a limit may pay in the class that it would have without its
// cookie, as the client could do by itself.

// MayPayUncleared reports whether Pay has refused the cleared request f only for lack of tokens, a limit
// for cleared requests is among the causes, and f has a lower class without its clearance.
func (o Outcome) MayPayUncleared(f *match.Request) bool {
	defer func(id uint64) { f.Clearance = id }(f.Clearance)
	f.Clearance = 0
	var avoidsRefusal, hasLowerClass bool
	for i := range o.items {
		switch it := &o.items[i]; {
		case it.Shadow:
		case o.refusalOf(it) != cause.None && o.refusalOf(it) != cause.KeyLimit:
			return false
		case !it.matchesRequest(f):
			avoidsRefusal = avoidsRefusal || o.refusalOf(it) == cause.KeyLimit
		case it.classes != nil:
			hasLowerClass = hasLowerClass || it.classes.ofRequest(f) > it.class
		}
	}
	return avoidsRefusal && hasLowerClass
}

// KeepRefusal records the refusal of a check with Provisional set. uncleared is the refused check of the same
// request without its clearance, or nil. The request may wait for as long as either check allows.
func (w *Waiter) KeepRefusal(uncleared *Check) {
	w.unclearedWait = uncleared.Waiter().ClassWait()
	if w.unclearedWait > 0 {
		w.unclearedQueues = uncleared.waiter.queuesFor()
	}
	w.reportFinalRefusal()
}
