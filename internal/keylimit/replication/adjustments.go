package replication

import (
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Invoices are written from monthly counts, so such a count must equal what the nodes have admitted.
// Counts of other periods may err in either direction around a failure, until their window ends.
//
// Only the node that admits a request knows that it did. It tells the key's owner in an adjustment:
// a signed change of the count, which takes effect exactly once (rule "adjust-once").
//
//   - Leased tokens are not counted. The owner withholds them from other requests, and the lessee
//     reports ten times a second how many it has spent (rule "bill-spent"). A lease that is lost,
//     recalled or written off therefore changes nothing.
//   - Debts, corrections and refunds are adjustments.
//   - The tokens for waiting requests are counted when they are granted, which saves a message for
//     most keys. If the requester has given up, it refunds them. If the response cannot be
//     delivered, the link delivers that refund in its place.
//
// An adjustment stays on the link to the process that it was sent to, through pauses and partitions,
// since only that process can recognise a duplicate. If that process is silent, the key's substitute
// needs the adjustment too. The sender then repeats it there, and queues its opposite for the silent
// process, so that the sum is right whenever the first one arrives.
//
// A link gives its adjustments up only if the receiving process has ended, or if the sender must stop
// waiting; by then their packets have expired (see Link.Expired). The sender then routes them anew.
// An adjustment can thus count twice only if its receiver applied it, every acknowledgement was lost,
// and one of the two processes then ended or was removed from the cluster. In the same case, a grant
// is refunded although it was used. Receivers therefore acknowledge both without delay, and doubts.go
// detects the cases that remain.
//
// For example, c has a lease of 40 tokens from the owner a, whose count is 300.
//
//  1. a pauses. c spends 12 tokens, and sends the adjustment +12, which a does not acknowledge.
//  2. c spends 5 more, notices that a is silent, and ends the lease. It sends +12 and +5 to the
//     replica b, and -12 to a. At b, the count is 317.
//  3. a resumes, and receives +12 and -12. The count is still 317, and no node had to return the
//     other 23 tokens.

// ReportDelay is the longest time between the admission of a request and its adjustment, at a node
// that is not paused.
const ReportDelay = time.Duration(requestTimeout)

// never is later than any time.
const never = math.MaxInt64

// adjustable reports whether a count under the rule is kept exact by adjustments.
func adjustable(r *count.Rule) bool {
	//mutant:bill-spent set false
	return r.Monthly() && !r.Strict
}

// adjuster sends adjustments, and the responses whose loss needs one.
type adjuster struct {
	*view
	unconfirmed []sentAdjustment
	fallbacks   *wire.Coder
	ended       bool // see Core.End
}

// adjust sends an adjustment to the node that serves its key.
func (ad *adjuster) adjust(a *wire.Adjustment) {
	to, substitute := ad.route(a.ID)
	a.Forwarded = a.Forwarded || substitute
	ad.adjustAt(to, a)
}

// adjustAt sends an adjustment to a node. If that is not possible, this node applies it to a shard
// of its own, which replication takes to the owner.
func (ad *adjuster) adjustAt(to *peer, a *wire.Adjustment) {
	if a.Units == 0 && a.Lease == 0 {
		return
	}
	if !to.accepts() || ad.ended {
		to = ad.self
		a.Forwarded = true
	}
	a.Code(ad.begin(wire.KindAdjustment))
	ad.enqueueWithFallback(to, a)
	// A refund that is not known to be in this month may have no effect, so no opposite could undo it.
	hasOpposite := a.Units > 0 || a.Units < 0 && a.Current
	if to != ad.self && hasOpposite {
		ad.unconfirmed = append(ad.unconfirmed, sentAdjustment{to, to.restarts, to.link.Mark(), *a})
	}
}

// sentAdjustment is an adjustment that its receiver has not acknowledged yet.
type sentAdjustment struct {
	to       *peer
	restarts int
	mark     uint64
	wire.Adjustment
}

// redirectAdjustments repeats at the keys' substitutes what unresponsive nodes have not acknowledged.
func (ad *adjuster) redirectAdjustments() {
	var stuck []sentAdjustment
	ad.unconfirmed = slices.DeleteFunc(ad.unconfirmed, func(s sentAdjustment) bool {
		if s.restarts != s.to.restarts || s.to.link.Delivered(s.mark) || s.to.link.Backlog() >= backlogMax {
			return true
		}
		if to, _ := ad.route(s.ID); to == s.to || s.to.live && !s.to.silent {
			return false
		}
		stuck = append(stuck, s)
		return true
	})
	for i := range stuck {
		stuck[i].Lease = 0
		a, opposite := stuck[i].Adjustment, stuck[i].Adjustment
		opposite.Units, opposite.Current = -a.Units, true
		opposite.Code(ad.begin(wire.KindAdjustment))
		ad.enqueueWithFallback(stuck[i].to, &opposite)
		ad.adjust(&a)
	}
}

// enqueueWithFallback is like enqueue. If the item cannot be delivered, the fallbacks take effect.
func (ad *adjuster) enqueueWithFallback(to *peer, fallbacks ...*wire.Adjustment) {
	ad.pending = true
	//mutant:adjust-once set true
	if to == ad.self {
		to.link.Add(ad.items.Take())
		return
	}
	for _, a := range fallbacks {
		a.Code(ad.fallbacks.Begin(wire.KindAdjustment))
	}
	to.link.AddWithFallback(ad.now, ad.items.Take(), ad.fallbacks.Take())
}

// monthlyRule returns a rule that is good for adjusting a count of the month with so much time left.
func monthlyRule(left time.Duration) count.Rule {
	return count.Rule{Unconserved: true, Limit: count.MaxLimit, Period: 30 * 24 * time.Hour, WindowLeft: max(1, left)}
}

func refundOf(in *wire.TokenResponse) *wire.Adjustment {
	return &wire.Adjustment{ID: in.ID, Rule: monthlyRule(min(in.Reset, count.MaxPeriod)), Units: -in.Counted, Tag: in.Tag, Current: true}
}

// refundsOf returns the refunds of what a command has charged to monthly counts.
func refundsOf(m *wire.Command, result *wire.Result) (refunds []*wire.Adjustment) {
	for i := 0; m.Op == wire.Take && result.OK && i < len(m.Parts); i++ {
		if p := &m.Parts[i]; counted(p) && p.Cost > 0 && p.Rule.Monthly() {
			refunds = append(refunds, &wire.Adjustment{ID: p.ID, Rule: p.Rule, Units: -p.Cost, Tag: result.Parts[i].Tag, Current: true})
		}
	}
	return refunds
}

// undoGrant refunds the counted tokens of a response that no client request will use.
func (ad *adjuster) undoGrant(in *wire.TokenResponse) {
	if in.Monthly {
		ad.adjust(refundOf(in))
	}
}

func (o *owner) handleAdjustment(from *peer, a *wire.Adjustment) {
	lease, settled := a.Lease, a.Units+a.Unspent
	a.Lease = 0
	switch to, _ := o.route(a.ID); {
	case a.Units == 0:
	case to != nil && to != o.self && !a.Forwarded:
		a.Forwarded = true
		o.adjustAt(to, a)
	case a.Units < 0 && a.Current:
		o.refundCurrent(&Request{a.ID, a.Rule, a.Units}, a.Tag)
	default:
		o.correct(&Request{a.ID, a.Rule, a.Units}, a.Tag, a.Forwarded)
		if a.Units < 0 {
			o.replicator.copyNow(a.ID)
		}
	}
	if l := o.leases[a.ID]; l != nil && lease != 0 {
		o.settleLease(l, from, lease, settled)
	}
}

// settleLease stops withholding tokens that a lessee has spent or given up. Only adjustments do that,
// and each by its own amount. Any later message could overtake a lost adjustment, and the tokens that
// it reports would then be granted again.
func (o *owner) settleLease(l *lease, from *peer, number uint64, tokens int64) {
	i := slices.IndexFunc(l.lessees, func(d lessee) bool { return d.is(from, number) })
	if i < 0 {
		return
	}
	if l.lessees[i].tokens -= tokens; l.lessees[i].tokens <= 0 {
		l.lessees = slices.Delete(l.lessees, i, i+1)
		o.resume(l)
	}
}

// refundCurrent refunds units that are known to be in the rule's month. It replicates the refund at
// once, since a count that lost it in a crash would be too high, and no lower bound.
func (o *owner) refundCurrent(r *Request, tag uint32) {
	var k count.Key
	o.open(&k, r.ID, &r.Rule)
	k.RefundCurrent(tag, -r.Cost)
	o.replicator.copyNow(r.ID)
}

// reportSpent reports the uncounted tokens that were spent since the last report. With end, it also
// gives up the others. recaller is the node that must get the report, or nil for the one that serves
// the key.
func (rq *requester) reportSpent(rk *remoteKey, recaller *peer, end bool) {
	a := &wire.Adjustment{ID: rk.id, Rule: rk.rule, Units: rk.reported - rk.tokens, Tag: rk.tag, Current: true, Forwarded: true}
	a.Rule.WindowLeft = time.Duration(max(1, rk.usedUntil-rq.now)) // the month in which the tokens were valid
	to, leased := recaller, rk.reported > 0
	if to == nil {
		to, a.Forwarded = rq.route(rk.id)
	}
	if end {
		a.Unspent = rk.tokens
		rk.remaining = rk.remaining + rk.tokens
		rk.tokens = 0
		rk.until = 0
	}
	rk.reported = rk.tokens
	if leased && to == rk.source {
		a.Lease = rk.leaseNumber
	} else if leased && rk.tokens == 0 {
		rq.sendLeaseReport(rk.source, &wire.LeaseReport{Number: rk.leaseNumber, ID: rk.id})
	}
	rq.adjustAt(to, a)
}

// reportDebt sends a key's debt as an adjustment, if possible. Otherwise the next token request
// carries it.
func (rq *requester) reportDebt(rk *remoteKey) {
	if rk.debt == 0 {
		return
	}
	if to, _ := rq.route(rk.id); to != nil && adjustable(&rk.rule) {
		rq.adjust(&wire.Adjustment{ID: rk.id, Rule: rk.rule, Units: rk.debt})
		rk.debt = 0
	}
}

// grantedElsewhere reports whether a correction refunds tokens of a monthly limit that this node got
// from another. Their charge may not have been replicated to this node yet.
func (rq *requester) grantedElsewhere(r *Request, tag uint32) bool {
	if r.Cost >= 0 || !r.Rule.Monthly() {
		return false
	}
	rk := rq.keys[r.ID]
	return rk != nil && rk.tag == tag && rk.source != rq.self
}

// oldestAdjustment returns when the oldest adjustment that is not known to have taken effect was
// sent, or never. A response that may still need its fallback counts as one.
func (ad *adjuster) oldestAdjustment() int64 {
	oldest := int64(never)
	for _, p := range ad.peers {
		for since := range p.link.Fallbacks {
			oldest = min(oldest, since)
		}
	}
	return oldest
}

// ReportUsage sends all monthly usage that this node has not reported yet.
func (c *Core) ReportUsage(now int64) {
	rq := c.requester
	rq.now, rq.reportDue = now, 0
	rq.reportLeases()
	for _, rk := range rq.active {
		rq.reportDebt(rk)
	}
	c.dispatcher.readOwnItems()
}

// UnreportedSince returns the time of the oldest report of monthly usage that no owner has
// acknowledged or applied. It is in the far future if there is none.
func (c *Core) UnreportedSince() int64 {
	return min(c.cluster.oldestAdjustment(), c.owner.oldestEarly())
}

func (ad *adjuster) respond(to *pendingRequest, a *wire.TokenResponse) {
	a.Number, a.ID = to.Number, to.ID
	if to.from.session != to.session || !to.from.accepts() { // a restarted peer would mistake the response for one to its own request
		ad.undoGrant(a)
		return
	}
	a.Code(ad.begin(a.Kind()))
	if a.Monthly && a.Counted > 0 {
		ad.enqueueWithFallback(to.from, refundOf(a))
	} else {
		ad.enqueue(to.from)
	}
}

func (ad *adjuster) sendResult(to *pendingRequest, result *wire.Result) {
	refunds := refundsOf(to.command, result)
	if to.from.session != to.session || !to.from.accepts() {
		for _, a := range refunds {
			ad.adjust(a)
		}
		return
	}
	result.Number = to.command.Number
	result.Code(ad.begin(wire.KindResult))
	if len(refunds) > 0 {
		ad.enqueueWithFallback(to.from, refunds...)
	} else {
		ad.enqueue(to.from)
	}
}
