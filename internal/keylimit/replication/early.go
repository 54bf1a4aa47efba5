package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// After a pause or a partition, a correction of a monthly count can reach a node before the copies of
// what it corrects. commander.awaitsCopies covers their usual delay. A correction that still finds
// nothing to correct is kept for as long as copies may be in flight:
//
//   - A settlement takes effect when its hold arrives. If the key gets another owner, it goes there.
//   - If the hold has expired by then, or a refund has stopped at a count of 0, the correction was either
//     void or too early. Unless this node can tell that it lacked no charge, it marks the month, whose
//     export is then not exact.

const (
	// maxEarly bounds the corrections that are kept. Beyond it, the month is marked.
	maxEarly = 1 << 12
	// maxEarlyAge is the longest that a hold lasts without a renewal.
	maxEarlyAge = int64(time.Hour)
)

// earlyCorrection is a correction that may have arrived before the charge.
type earlyCorrection struct {
	wire.Part
	at         int64
	settlement *wire.Command // without parts; nil for a correction that can no longer take effect
	sending    bool          // it is on its way to another owner
	delivered  bool
}

// wasKept reports whether another node has kept the settlement of a hold. No other has a span.
func wasKept(settlement *wire.Command) bool { return settlement.Span > 0 }

// keepSettlement keeps the settlement of a hold that this node has never seen, and reports whether it did.
// Call it only for a part with a ticket.
func (o *owner) keepSettlement(m *wire.Command, p *wire.Part) bool {
	if p.Concurrent || p.Actual == p.Cost || !p.Rule.Monthly() {
		return false
	}
	known, closed := o.counts.KnowsHold(p.ID, p.Ticket)
	if !known && o.keepEarly(p, &wire.Command{Op: m.Op, Key: m.Key, Receipt: m.Receipt, Span: m.Span}) {
		return true
	}
	if wasKept(m) && !closed && !o.counts.IsOpen(o.now, p.ID, p.Ticket) {
		o.markMonth(o.now, p)
	}
	return false
}

// keepEarly reports false if the count is not invoiced, or if no copies can be missing.
func (o *owner) keepEarly(p *wire.Part, settlement *wire.Command) bool {
	if !p.Rule.Monthly() || len(o.members) <= 1 || o.stable() {
		return false
	}
	if len(o.early) >= maxEarly {
		o.markMonth(o.now, p)
		return false
	}
	o.early = append(o.early, &earlyCorrection{Part: *p, at: o.now, settlement: settlement})
	if o.raisedAt == nil {
		o.raisedAt = map[uint64]int64{}
	}
	if _, watched := o.raisedAt[invoicedID(p)]; !watched {
		o.raisedAt[invoicedID(p)] = 0
	}
	return true
}

func invoicedID(p *wire.Part) uint64 {
	if p.Rule.Strict {
		return billID(p.ID)
	}
	return p.ID
}

// noteCopy is called before a peer's copy of a shard is merged.
func (o *owner) noteCopy(now int64, shard *count.Copy) {
	if _, watched := o.raisedAt[shard.ID]; !watched || shard.Tag == count.RefundTag(shard.Tag) {
		return
	}
	if !slices.ContainsFunc(o.counts.Find(shard.ID), func(l table.Shard) bool { return l.Tag == shard.Tag && l.Used() >= shard.Used }) {
		o.raisedAt[shard.ID] = now
	}
}

// resolveEarly applies the settlements whose holds have arrived, and gives up the corrections for which
// no more copies can arrive.
func (cm *commander) resolveEarly() {
	o := cm.owner
	kept := o.early
	o.early = nil // a settlement can become an early refund
	kept = slices.DeleteFunc(kept, func(e *earlyCorrection) bool {
		switch {
		case e.delivered:
			return true
		case e.sending:
			return false
		case e.settlement != nil && cm.retryEarly(e):
			return e.delivered // already set if the retry has completed at once
		}
		if !o.stable() && o.now-e.at < maxEarlyAge {
			return false
		}
		if o.mayBeLost(e) {
			o.markMonth(e.at, &e.Part)
		}
		return true
	})
	o.early = append(kept, o.early...)
	if len(o.raisedAt) > 2*len(o.early) { // most of its counts are no longer of interest
		watched := map[uint64]int64{}
		for _, e := range o.early {
			watched[invoicedID(&e.Part)] = o.raisedAt[invoicedID(&e.Part)]
		}
		o.raisedAt = watched
	}
}

// retryEarly executes a settlement or sends it to the key's owner, and reports whether it could.
func (cm *commander) retryEarly(e *earlyCorrection) bool {
	to, _ := cm.route(e.settlement.Key)
	known, _ := cm.owner.counts.KnowsHold(e.ID, e.Ticket)
	awaitsHold := to == cm.self && !known // this node would execute it, but the hold's copy has not arrived
	if to == nil || awaitsHold || cm.now-e.at >= maxEarlyAge {
		return false
	}
	call := &Call{Command: *e.settlement, Done: func(result *wire.Result) {
		e.sending = false
		e.delivered = result != nil
	}}
	call.Span, call.Parts = retryTTL, []wire.Part{e.Part}
	call.Parts[0].Rule.WindowLeft = max(1, e.Rule.WindowLeft-time.Duration(cm.now-e.at))
	e.sending = true
	cm.submit(call)
	return true
}

// mayBeLost is false only if this node gets the count's copies, and none has had units that it lacked.
func (o *owner) mayBeLost(e *earlyCorrection) bool {
	keptByOtherNode := e.settlement != nil && wasKept(e.settlement)
	getsCopies := o.placementOf(e.ID).has(o.self)
	lackedUnits := o.raisedAt[invoicedID(&e.Part)] >= e.at // a copy has raised the count since the correction arrived
	return keptByOtherNode || !getsCopies || lackedUnits
}

// markMonth takes the time at which the part's rule was valid.
func (o *owner) markMonth(at int64, p *wire.Part) {
	switch m := o.archive.monthOf(at + int64(p.Rule.WindowLeft)); {
	case m == nil:
	case p.Actual < p.Cost:
		m.flags |= MonthLostRefund
	default:
		m.flags |= MonthLostCorrection
	}
}

// oldestEarly returns when the oldest correction arrived that may yet change or mark its month, or never.
func (o *owner) oldestEarly() int64 {
	oldest := int64(never)
	for _, e := range o.early {
		if e.settlement != nil || o.mayBeLost(e) {
			oldest = min(oldest, e.at)
		}
	}
	return oldest
}
