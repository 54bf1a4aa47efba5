package tenant

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/repeat"
)

// A client that obeys Retry-After sleeps for whole seconds and so misses a few tokens. To keep
// that the better choice, the admitted repeats of a sender that hammers move its tags by
// 1/feeParts more, while some client of the class is waiting. Only admissions pay, so this
// locks nobody out.
//
// Parallel calls to one URL look like repeats even if each of them waits. So a sender hammers
// only if its refused repeats exceed a multiple of its tenant's part.

func (st *position) repeatBudget() uint64 { return repeat.Mix(st.sender, 2) }

// recordRepeat records a refused repeat.
func (f *Fair) recordRepeat(st *position) {
	if f.front.waiting() {
		f.spend(st, st.repeatBudget(), st.step/freeRepeats)
	}
}

// repeatFee returns what an admitted request pays on top of its cost.
func (f *Fair) repeatFee(st *position, m repeat.Mark, cost int64) int64 {
	switch v := f.front; {
	case m.Waited():
		v.waitingUntil.Store(int64(v.rounds.Load()) + waitingRounds)
	case m.Known() && v.waiting() && f.overspent(st, st.repeatBudget()) > 0:
		return cost / feeParts
	}
	return 0
}

// waiting reports whether some client has obeyed Retry-After lately.
func (v *front) waiting() bool { return int64(v.rounds.Load()) < v.waitingUntil.Load() }

// Each sender has a retry budget of its own, so that no key, address or forger spends that
// of another. The budget is a tag that refusals move. Once it is ahead of the front, the
// sender stands no better than it. The lead is bounded, so a sender that stops hammering has
// its part again within a few bursts.

func (st *position) retryBudget() uint64 { return repeat.Mix(st.sender, 1) }

// spendRetryBudget charges a refusal to its sender.
func (f *Fair) spendRetryBudget(st *position, cost int64) {
	if f.spend(st, st.retryBudget(), scale(st.step, 1e6, f.cfg.RetryBudget)) {
		f.front.starved.Add(cost) // what the sender forfeits must be kept for the others
	}
}

// penalize lowers the standing of a sender that has spent its retry budget.
func (f *Fair) penalize(st *position) {
	if st.penalty = f.overspent(st, st.retryBudget()); st.penalty > 0 {
		st.lag = min(st.lag, -st.penalty)
	}
}

// spend moves a budget's tag on, and reports whether that added to a lead.
func (f *Fair) spend(st *position, budget uint64, step int64) bool {
	tag, size := &f.slot(f.senders, budget, st.front-unknownLag).Value, retryWindows*st.window
	return lagOf(tag.Load(), st.front, size) > -st.window/2 && advance(tag, st.front, size, step) < 0
}

// overspent returns the lead of a budget's tag, or 0.
func (f *Fair) overspent(st *position, budget uint64) int64 {
	if tag := f.senders.Find(budget); tag != nil {
		return -lagOf(tag.Value.Load(), st.front, 0)
	}
	return 0
}

// retryGap returns the time between two retries that share a rate.
func retryGap(cost, rate int64) int64 {
	gap := min(scale(cost*bucket.Unit, int64(time.Second), max(rate, 1)), retryGapMax)
	return gap - min(gap/retryEarlyParts, retryEarlyMax)
}

// scheduleRetry gives a refused request a time to come back: first, when its tokens will be there,
// unless other requests of its tenant are still waiting.
func (f *Fair) scheduleRetry(st *position, now, first, cost int64) {
	rate := int64(f.buckets.At(now).Rate(bucket.Budget))
	horizon := max(retryHorizon, horizonRequests*retryGap(cost, rate))
	gap := retryGap(cost, scale(rate, int64(st.weight), f.contenders(st)))
	next := func(last *atomic.Uint64) uint64 {
		at := int64(last.Add(uint64(gap)))
		if at-gap <= now || at < first || at > first+horizon {
			at = first
			last.Store(uint64(at))
		}
		return uint64(at)
	}
	// A sender takes one place in its tenant's line, so that a flood delays only itself.
	if own := &f.slot(f.senders, st.sender, uint64(now)).Value; int64(own.Load()) > now || st.nest.depth == 0 {
		next(own)
	} else {
		own.Store(next(&st.account.retryAt))
	}
}

// contenders notes a tenant that was refused. It returns the weight of all such tenants in
// this round. That gives a tenant's part from its first refusal.
func (f *Fair) contenders(st *position) int64 {
	v, weight := f.front, int64(st.weight)
	if round := v.rounds.Load() + 1; st.account.refusedIn.Load() != round && st.account.refusedIn.Swap(round) != round {
		v.contending.Add(weight)
	}
	return max(v.contending.Load(), weight)
}

// ScheduledRetry returns how long after now the request's sender was last told to come back, or 0.
func (t *Tenant) ScheduledRetry(now int64) time.Duration {
	if f := t.fair; f != nil && !f.front.hold.isOf(t.sender, now) {
		if scheduled := f.senders.Find(t.sender); scheduled != nil {
			return time.Duration(max(int64(scheduled.Value.Load())-now, 0))
		}
	}
	return 0
}
