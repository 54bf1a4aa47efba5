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

// A request is decided in two steps while former secrets have counts. First the key's counts under them
// are read, with requests that cost nothing. Then it is charged under the current secret, against its
// limit less those counts. A rule travels with each ask, so owners need not know of any secret, and a
// strict limit is confirmed by a majority as always.
//
// Reading first is exact because no node adds to a count under a former secret.

// formerCounts is the counts of one claim under the former secrets.
type formerCounts struct {
	of    *Former
	ids   []uint64
	room  [MaxSecrets - 1]uint64 // for ids
	usage                        // as last read
}

func (cl *Claim) addFormerID(f *Former, id uint64) {
	if cl.former == nil {
		cl.former = &formerCounts{of: f}
		cl.former.ids = cl.former.room[:0]
	}
	cl.former.ids = append(cl.former.ids, id)
}

// usage is what a key has used under the former secrets.
type usage struct {
	used   int64
	renews time.Duration // until the first of it stops counting
	known  bool          // false if an owner has not answered
}

// addFormerCounts gives the claims on a key's amounts the IDs of their counts under the former secrets.
func (e *Entry) addFormerCounts(claims []Claim, key Key, allowed *policy.Allowed) {
	f := e.setting.Former
	var lastReset int64
	for i := 0; f.records != nil && i <= len(e.former); i++ {
		_, reset := f.records.Stamps(key.all[i])
		lastReset = max(lastReset, reset)
	}
	for i, hash := range e.FormerHashes(key) {
		var own Override
		var ownReset int64
		if f.records != nil && e.setting.Overrides != nil {
			own, _ = e.setting.Overrides.Find(hash)
			_, ownReset = f.records.Stamps(hash)
		}
		// A reset under any secret ends the counts of a secret that has not been used since.
		if !f.secrets[i].HasCounts || lastReset > max(ownReset, f.secrets[i].UsedAt) {
			continue
		}
		for k := range claims {
			kind := e.rule(&count.Rule{}, allowed, &allowed.Amounts[k])
			claims[k].addFormerID(f, countID(hash, scramble(kind+own.Reset+e.former[i].unit)))
		}
	}
}

func hasFormerCounts(claims []Claim) bool {
	return slices.ContainsFunc(claims, func(cl Claim) bool { return cl.former != nil })
}

// decideWithFormer is Decide for claims with former counts, or Probe if nothing is to be taken.
func (c *Counter) decideWithFormer(ctx context.Context, claims []Claim, take bool) bool {
	c.readFormerCounts(ctx, claims, false)
	withLoweredRules(claims, func(lowered []Claim, refused bool) {
		if take && !refused {
			c.Decide(ctx, lowered)
		} else {
			c.Probe(ctx, lowered)
		}
	})
	return !slices.ContainsFunc(claims, func(cl Claim) bool { return cl.Refuses() })
}

// lookWithFormer is Look for claims with former counts.
func (c *Counter) lookWithFormer(ctx context.Context, claims []Claim) (all bool) {
	for i := range claims {
		claims[i].Cost = 0
	}
	c.readFormerCounts(ctx, claims, true)
	withLoweredRules(claims, func(lowered []Claim, _ bool) { c.Look(ctx, lowered) })
	for i := range claims {
		if f := claims[i].former; f != nil && !f.known {
			claims[i].Verdict = replication.Verdict{Remaining: -1}
		}
	}
	return !slices.ContainsFunc(claims, func(cl Claim) bool { return cl.Remaining < 0 })
}

// withLoweredRules gives each claim its verdict. decide gets copies of those that the former counts leave
// room for, with lowered rules, and is told whether one of the others refuses the request.
func withLoweredRules(claims []Claim, decide func(lowered []Claim, refused bool)) {
	lowered, originals := make([]Claim, 0, len(claims)), make([]*Claim, 0, len(claims))
	refused := false
	for i := range claims {
		cl := &claims[i]
		if v, fails := cl.refusedByFormerCounts(); fails {
			cl.Verdict, cl.paid, cl.pending = v, false, false
			refused = refused || cl.Refuses()
			continue
		}
		copied := *cl
		copied.Rule, copied.former = cl.loweredRule(), nil
		lowered, originals = append(lowered, copied), append(originals, cl)
	}
	decide(lowered, refused)
	for i, cl := range originals {
		cl.Verdict, cl.paid, cl.pending = lowered[i].Verdict, lowered[i].paid, false
		cl.addFormerToVerdict()
	}
}

// refusedByFormerCounts returns the verdict of a claim that fails whatever the current count is.
func (cl *Claim) refusedByFormerCounts() (v replication.Verdict, refused bool) {
	switch f := cl.former; {
	case f == nil || cl.Rule.Sum || cl.Cost > cl.Rule.Most():
	case !f.known && cl.Rule.Strict:
		return replication.Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	case max(cl.Cost, 1) > cl.Rule.Most()-f.used:
		return replication.Verdict{Cause: wire.Spent, Reset: f.renews, Retry: cl.formerRetry()}, true
	}
	return v, false
}

// loweredRule returns the claim's rule less the former counts. A bucket keeps its rate.
func (cl *Claim) loweredRule() count.Rule {
	r := cl.Rule
	switch {
	case cl.former == nil:
	case r.Kind == count.Bucket:
		r.Burst = max(1, r.Burst-cl.former.used)
	default:
		//mutant:counts-add-up drop
		r.Limit = max(1, r.Limit-cl.former.used)
	}
	return r
}

// formerRetry returns the earliest time at which the former counts can make room for the claim.
func (cl *Claim) formerRetry() time.Duration {
	wait := cl.former.renews
	if r := &cl.Rule; r.Kind == count.Bucket {
		wait = time.Duration(wide.MulDiv(max(cl.Cost, 1), int64(r.Period), r.Limit, int64(wait)))
	}
	return max(wait, time.Millisecond)
}

// debtRule returns the rule under which a cost is corrected. An owner spreads the debt of a window over
// the following windows by the rule's limit, and those have their whole limit. Under a calendar, the
// limit only decides what belongs to the present window.
func (cl *Claim) debtRule() count.Rule {
	if cl.Rule.Kind == count.Window && cl.Rule.Left == 0 {
		return cl.Rule
	}
	return cl.loweredRule()
}

// addFormerToVerdict completes a verdict that the current count alone has given.
func (cl *Claim) addFormerToVerdict() {
	f := cl.former
	if f == nil || f.used == 0 || cl.Remaining < 0 {
		return
	}
	if cl.Rule.Sum { // its limit does not show in what remains
		cl.Remaining = max(0, cl.Remaining-f.used)
	}
	if cl.Rule.Kind == count.Window {
		cl.Reset = min(cl.Reset, f.renews)
	} else {
		cl.Reset = max(cl.Reset, f.renews)
	}
	if !cl.OK && cl.Cause == wire.Spent {
		cl.Retry = min(cl.Retry, cl.formerRetry())
	}
}

// appendReads appends a claim of cost 0 for each of a claim's former counts.
func (cl *Claim) appendReads(to []Claim) []Claim {
	r := cl.Rule
	if !r.Strict && !r.Sum && r.Kind != count.Bucket {
		// A sum gives the exact amount, also at an owner that is in a minority. With the limit of 1, a node
		// far from the owner remembers the answer.
		r = count.Rule{Sum: true, Limit: 1, Period: r.Period, Left: r.Left}
	}
	for _, id := range cl.former.ids {
		to = append(to, Claim{Request: replication.Request{ID: id, Rule: r}, Entry: &cl.former.of.reader})
	}
	return to
}

// takeReads sets a claim's usage from its answered reads, and returns the reads that follow them.
func (cl *Claim) takeReads(reads []Claim) (rest []Claim) {
	f := cl.former
	f.usage = usage{known: true}
	for i := range f.ids {
		read := &reads[i]
		if read.Remaining < 0 || !read.OK && read.Cause != wire.Spent {
			f.known = false
			continue
		}
		used, renews := read.Rule.Most()-read.Remaining, read.Reset
		if r := &read.Rule; r.Kind == count.Bucket { // in a minority, only the time until it is full is exact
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

// readFormerCounts sets the usage of the claims. Unless it is to be exact, it waits no longer than a
// request for the current count would, and uses recent answers.
func (c *Counter) readFormerCounts(ctx context.Context, claims []Claim, exact bool) {
	var reads []Claim
	var readers []*Claim
	now := c.now()
	for i := range claims {
		if cl := &claims[i]; cl.former != nil && (exact || cl.Rule.Strict || cl.Rule.Sum || !cl.former.of.usage.get(now, cl)) {
			reads, readers = cl.appendReads(reads), append(readers, cl)
		}
	}
	switch {
	case len(reads) == 0:
		return
	case exact:
		c.Look(ctx, reads)
	default:
		c.Decide(ctx, reads)
	}
	c.checkStrictReads(reads)
	for _, cl := range readers {
		if reads = cl.takeReads(reads); cl.former.known {
			cl.former.of.usage.put(now, cl)
		}
	}
}

// checkStrictReads compares strict counts with this node's own copies. An owner answers a read without
// a vote, so it may answer before it has caught up after a restart.
func (c *Counter) checkStrictReads(reads []Claim) {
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

// usageFresh is how long a usage is used again, so that a busy key does not wait for a read in each
// request. It is how late a restored count can take effect.
const usageFresh = int64(100 * time.Millisecond)

// usageCache has the usage of the claims that were read last. It is safe for concurrent use.
type usageCache [1 << 12]struct {
	mu     sync.Mutex
	id     uint64
	readAt int64
	usage
}

func (u *usageCache) get(now int64, cl *Claim) (found bool) {
	slot := &u[cl.ID>>1%uint64(len(u))]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	age := now - slot.readAt
	if found = slot.id == cl.ID && age < usageFresh && (slot.used == 0 || age < int64(slot.renews)); found {
		cl.former.usage = slot.usage
	}
	return found
}

func (u *usageCache) put(now int64, cl *Claim) {
	slot := &u[cl.ID>>1%uint64(len(u))]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	slot.id, slot.readAt, slot.usage = cl.ID, now, cl.former.usage
}
