package keylimit

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// While counts exist under former hash secrets, a request is decided in two steps. First, the key's
// counts under those secrets are read with zero-cost requests. Then the request is charged under
// the current secret, against its limit minus those counts. Every token request carries its own
// limit, so owners need no knowledge of secrets, and a strict limit is confirmed by a majority as
// usual.
//
// The two steps need not be atomic, because no node increments a count under a former secret.

// formerReader is what all reads of former counts share.
type formerReader struct {
	usage usageCache
	entry Entry // the limit of the reads; in shadow mode, so that a read never refuses a request
}

func newFormerReader() *formerReader {
	r := &formerReader{}
	r.entry.Shadow = true
	return r
}

// formerCounts identifies the counts under former secrets and countings that correspond to one charge.
type formerCounts struct {
	of       *formerReader
	strict   uint64 // bit i is set if ids[i] is a strict count
	ids      []uint64
	idBuffer [MaxSecrets - 1]uint64 // backing array of ids
	usage                           // as last read

	// The key's bans under former secrets, if its limit is direct; see former_bans.go.
	banIDs     []uint64
	ban        time.Duration // the time until all have ended, as last read
	banUnknown bool          // an owner did not respond
}

func (ch *Charge) openFormer(f *formerReader) *formerCounts {
	if ch.former == nil {
		ch.former = &formerCounts{of: f}
		ch.former.ids = ch.former.idBuffer[:0]
	}
	return ch.former
}

func (ch *Charge) addFormerID(f *formerReader, id uint64, strict bool) {
	counts := ch.openFormer(f)
	if strict {
		counts.strict |= 1 << len(counts.ids)
	}
	counts.ids = append(counts.ids, id)
}

func (f *formerCounts) isStrict(i int) bool { return f.strict>>i&1 != 0 }

// usage is the number of units that a key has used under former secrets of the key hash.
type usage struct {
	used   int64
	renews time.Duration // time until the first of these units expires
	known  bool          // false if an owner did not respond
}

// addFormerCounts attaches to each of a key's charges the IDs of the corresponding counts and bans
// under the former secrets and countings. The charges are those of the amounts, and then that of a slot, if any.
func (e *Entry) addFormerCounts(charges []Charge, key Key, allowed *policy.Allowed, reset uint64) {
	e.addFormerCountings(charges, allowed, key.ID, reset+e.unit)
	if key.all == nil || !e.HasFormerCounts() {
		return
	}
	f := e.env.Former
	var lastReset int64
	for i := 0; f.history != nil && i <= len(e.former); i++ {
		_, resetAt := f.history.Stamps(key.all[i])
		lastReset = max(lastReset, resetAt)
	}
	for i, hash := range e.FormerHashes(key) {
		var own Override
		var ownReset int64
		if f.history != nil && e.env.Overrides != nil {
			own, _ = e.env.Overrides.Find(hash)
			_, ownReset = f.history.Stamps(hash)
		}
		// Skip this secret's counts if an operator reset the key after the secret was last used,
		// even if the reset was recorded under another secret.
		if !f.secrets[i].HasCounts || lastReset > max(ownReset, f.secrets[i].UsedAt) {
			continue
		}
		for k := 0; e.Direct() && k < len(charges); k++ {
			counts := charges[k].openFormer(f.reader)
			counts.banIDs = append(counts.banIDs, banIDOf(hash, own.Reset))
		}
		for k := range allowed.Amounts {
			kind := e.rule(&count.Rule{}, allowed, &allowed.Amounts[k])
			charges[k].addFormerID(f.reader, countID(hash, scramble(kind+own.Reset+e.former[i].unit)), e.Strict)
		}
		e.addFormerCountings(charges, allowed, hash, own.Reset+e.former[i].unit)
	}
}

func hasFormerCounts(charges []Charge) bool {
	return slices.ContainsFunc(charges, func(ch Charge) bool { return ch.former != nil })
}

// decideWithFormer implements Decide, or Probe if take is false, for charges that have counts under
// former secrets.
func (c *Counter) decideWithFormer(ctx context.Context, charges []Charge, take bool) bool {
	c.readFormerCounts(ctx, charges, false)
	c.readFormerBans(ctx, charges, maxSleep)
	if take && ctx.Err() != nil { // the reads may have ended early, and the former usage would then be ignored
		for i := range charges {
			charges[i].Verdict = replication.Unanswered()
		}
		return !anyRefuses(charges)
	}
	withLoweredRules(charges, func(lowered []Charge, refused bool) {
		if take && !refused {
			c.Decide(ctx, lowered)
		} else {
			c.Probe(ctx, lowered)
		}
	})
	return !anyRefuses(charges)
}

// inspectWithFormer implements Inspect for charges that have counts under former secrets.
func (c *Counter) inspectWithFormer(ctx context.Context, charges []Charge) (all bool) {
	for i := range charges {
		charges[i].Cost = 0
	}
	c.readFormerCounts(ctx, charges, true)
	c.readFormerBans(ctx, charges, inspectTimeout)
	withLoweredRules(charges, func(lowered []Charge, _ bool) { c.Inspect(ctx, lowered) })
	for i := range charges {
		if f := charges[i].former; f != nil && (!f.known || f.banUnknown) {
			charges[i].Verdict = replication.Verdict{Remaining: -1}
		}
	}
	return !slices.ContainsFunc(charges, func(ch Charge) bool { return ch.Remaining < 0 })
}

// withLoweredRules sets the verdict of every charge, allowing for the key's usage under former hash
// secrets. If that usage alone leaves too little for a charge, the charge is refused here. The
// other charges are copied, with their limits lowered by that usage, and passed to decide. refused
// tells decide that the request has already been refused here.
func withLoweredRules(charges []Charge, decide func(lowered []Charge, refused bool)) {
	lowered, originals := make([]Charge, 0, len(charges)), make([]*Charge, 0, len(charges))
	refused := false
	for i := range charges {
		ch := &charges[i]
		refused = refused || ch.mayBeBanned() && !ch.Entry.Shadow
		if v, fails := ch.refusedByFormerCounts(); fails {
			ch.Verdict = v
			ch.paid = false
			ch.pending = false
			refused = refused || ch.Refuses()
			continue
		}
		copied := *ch
		copied.Rule, copied.former = ch.loweredRule(), nil
		lowered, originals = append(lowered, copied), append(originals, ch)
	}
	decide(lowered, refused)
	for i, ch := range originals {
		ch.Verdict = lowered[i].Verdict
		ch.paid = lowered[i].paid
		ch.pending = false
		ch.addFormerToVerdict()
	}
	for i := range charges {
		charges[i].addFormerBan()
	}
}

// refusedByFormerCounts reports whether the key's counts under former hash secrets are reason
// enough to refuse the charge, and returns the verdict in that case.
func (ch *Charge) refusedByFormerCounts() (v replication.Verdict, refused bool) {
	switch f := ch.former; {
	case f == nil || ch.Rule.Sum || ch.Cost > ch.Rule.Capacity():
	case !f.known && ch.Rule.Strict:
		return replication.Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	case max(ch.Cost, 1) > ch.Rule.Capacity()-f.used:
		return replication.Verdict{Cause: wire.Spent, Reset: f.renews, Retry: ch.formerRetry()}, true
	}
	return v, false
}

// loweredRule returns the charge's rule with the usage under former secrets subtracted from its
// limit. For a token bucket it lowers the burst and keeps the rate.
func (ch *Charge) loweredRule() count.Rule {
	r := ch.Rule
	switch {
	case ch.former == nil:
	case r.Kind == count.Bucket:
		r.Burst = max(1, r.Burst-ch.former.used)
	default:
		//mutant:counts-add-up drop
		r.Limit = max(1, r.Limit-ch.former.used)
	}
	return r
}

// formerRetry returns the minimum wait until enough usage under former secrets can have expired for
// the charge to fit.
func (ch *Charge) formerRetry() time.Duration {
	wait := ch.former.renews
	if r := &ch.Rule; r.Kind == count.Bucket {
		wait = time.Duration(wide.MulDiv(max(ch.Cost, 1), int64(r.Period), r.Limit, int64(wait)))
	}
	return max(wait, time.Millisecond)
}

// debtRule returns the counting rule to use when the charge's cost is corrected. Normally the limit
// is lowered by the key's usage under former hash secrets. But excess cost (a debt) is spread over
// the following windows, up to the limit in each, and those windows have no such usage. So an
// ordinary fixed window gets its full limit. A calendar window keeps the lowered limit, because all
// its debt goes into one window, whatever the limit.
func (ch *Charge) debtRule() count.Rule {
	if ch.Rule.Kind == count.Window && ch.Rule.WindowLeft == 0 {
		return ch.Rule
	}
	return ch.loweredRule()
}

// addFormerToVerdict adjusts a verdict from the current secret's count for the usage under former
// secrets.
func (ch *Charge) addFormerToVerdict() {
	f := ch.former
	if f == nil || f.used == 0 || ch.Remaining < 0 {
		return
	}
	if ch.Rule.Sum { // a sum (a counter that never refuses) computes Remaining without its limit, so subtract the usage here
		ch.Remaining = max(0, ch.Remaining-f.used)
	}
	if ch.Rule.Kind == count.Window {
		ch.Reset = min(ch.Reset, f.renews)
	} else {
		ch.Reset = max(ch.Reset, f.renews)
	}
	if !ch.OK && ch.Cause == wire.Spent {
		ch.Retry = min(ch.Retry, ch.formerRetry())
	}
}

// appendReads appends a zero-cost charge for each of the charge's counts under former secrets.
func (ch *Charge) appendReads(to []Charge) []Charge {
	for i, id := range ch.former.ids {
		r := ch.Rule
		r.Strict = ch.former.isStrict(i)
		r.Unconserved = true // the parts that a side lacks would look used
		if !r.Strict && !r.Sum && r.Kind != count.Bucket {
			// Read the count as a plain sum, whose amount is exact even if the key's owner lacks some
			// members' parts. The limit of 1 makes the key look exhausted, so that a node with a
			// long round trip to the owner caches the response.
			r = count.Rule{Sum: true, Limit: 1, Period: r.Period, WindowLeft: r.WindowLeft}
		}
		to = append(to, Charge{Request: replication.Request{ID: id, Rule: r}, Entry: &ch.former.of.entry})
	}
	return to
}

// applyReads sets the charge's former usage from the completed reads at the start of the slice, and
// returns the remaining reads.
func (ch *Charge) applyReads(reads []Charge) (rest []Charge) {
	f := ch.former
	f.usage = usage{known: true}
	for i := range f.ids {
		read := &reads[i]
		if read.Remaining < 0 || !read.OK && read.Cause != wire.Spent {
			f.known = false
			continue
		}
		used, renews := read.Rule.Capacity()-read.Remaining, read.Reset
		// An owner in a minority partition reports only its fraction of Remaining, which overstates
		// the usage. The time until the bucket is full stays exact, so bound the usage by that
		// time.
		if r := &read.Rule; r.Kind == count.Bucket {
			used = min(used, wide.MulDiv(int64(read.Reset), r.Limit, int64(r.Period), r.Burst)+min(1, int64(read.Reset)))
		} else if !read.OK {
			renews = read.Retry
		}
		if used > 0 && (f.used == 0 || renews < f.renews) {
			f.renews = renews
		}
		f.used = min(f.used+used, count.MaxLimit)
	}
	return reads[len(f.ids):]
}

// readFormerCounts reads each charge's usage under former secrets. Unless exact is set, it uses
// recently cached results, and waits no longer than an ordinary request would.
func (c *Counter) readFormerCounts(ctx context.Context, charges []Charge, exact bool) {
	var reads []Charge
	var readers []*Charge
	now := c.now()
	for i := range charges {
		ch := &charges[i]
		if ch.former == nil {
			continue
		}
		// A reset or a settlement at any node can lower the former counts of a direct charge, and the
		// next request must see that. Likewise, Sums.Add must see a preceding Sums.Subtract.
		needsFreshRead := exact || ch.direct != nil || ch.Rule.Strict || ch.Rule.Sum
		if needsFreshRead || !ch.former.of.usage.get(now, ch) {
			reads, readers = ch.appendReads(reads), append(readers, ch)
		}
	}
	switch {
	case len(readers) == 0:
		return
	case len(reads) == 0: // a slot has no count
	case exact:
		c.Inspect(ctx, reads)
	default:
		c.Decide(ctx, reads)
	}
	c.checkStrictReads(reads)
	for _, ch := range readers {
		reads = ch.applyReads(reads)
		if ch.former.known {
			ch.former.of.usage.put(now, ch)
		}
	}
}

// checkStrictReads lowers the remaining units of each strict read to those in this node's own copy
// of the count. The key's owner responds to a read without consulting a majority, so its response
// may be stale after it has restarted.
func (c *Counter) checkStrictReads(reads []Charge) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range reads {
		if read := &reads[i]; read.Rule.Strict {
			if rest, reset := c.core.Recorded(c.nowLocked(), &read.Request); rest < read.Remaining {
				read.Remaining, read.Reset = rest, reset
			}
		}
	}
}

// usageTTL is how long the usage under former secrets is cached, so that a busy key does not wait
// for a read on every request. It is also the maximum delay before a restored count takes effect.
const usageTTL = int64(100 * time.Millisecond)

// usageCache caches recently read usage under former secrets, by count ID. It is safe for
// concurrent use.
type usageCache [1 << 12]struct {
	mu     sync.Mutex
	id     uint64
	readAt int64
	usage
}

func (u *usageCache) get(now int64, ch *Charge) (found bool) {
	slot := &u[ch.ID>>1%uint64(len(u))]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	age := now - slot.readAt
	if slot.id != ch.ID || age >= usageTTL {
		return false
	}
	if slot.used != 0 && age >= int64(slot.renews) { // some of the cached units have expired since the read
		return false
	}
	ch.former.usage = slot.usage
	return true
}

func (u *usageCache) put(now int64, ch *Charge) {
	slot := &u[ch.ID>>1%uint64(len(u))]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	slot.id = ch.ID
	slot.readAt = now
	slot.usage = ch.former.usage
}
