package tenant

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/repeat"
)

// repeatBudget returns the table key of the counter (a tag) for a sender's refused early retries.
//
// Retry-After is rounded up to whole seconds, so a client that obeys it sleeps slightly too long
// and misses a few tokens. To keep obeying the better strategy, a sender that retries aggressively
// pays a fee: each of its admitted early retries counts 1/feeParts extra against its fair share.
// The fee applies only while some client of the class is obeying Retry-After. Only admissions pay
// the fee, so it locks nobody out.
//
// Parallel calls to one URL look like early retries even if each of them waits. So a sender pays
// only if its refused early retries exceed a multiple of its tenant's fair share.

func (st *position) repeatBudget() uint64 { return repeat.Mix(st.sender, 2) }

// recordRepeat records a refused early retry.
func (f *Fair) recordRepeat(st *position) {
	if f.front.waiting() {
		f.spend(st, st.repeatBudget(), st.step/freeRepeats)
	}
}

// repeatFee returns the fee for retrying aggressively: an extra cost that an admitted request
// counts against its sender's fair share.
func (f *Fair) repeatFee(st *position, m repeat.Mark, cost int64) int64 {
	switch v := f.front; {
	case m.Waited():
		v.waitingUntil.Store(int64(v.rounds.Load()) + waitingRounds)
	case m.Known() && v.waiting() && f.overspent(st, st.repeatBudget()) > 0:
		return cost / feeParts
	}
	return 0
}

// waiting reports whether some client has obeyed Retry-After in the last waitingRounds rounds.
func (v *front) waiting() bool { return int64(v.rounds.Load()) < v.waitingUntil.Load() }

// retryBudget returns the table key of the tag that tracks a sender's retry budget. Each sender has
// its own budget, so that no key, address or forged request can spend another sender's. Refusals
// advance the tag. Once the tag is ahead of the front (the class's virtual time), the sender's
// requests are ranked as if they had received at least that much extra service. This penalty is
// bounded, so a sender that stops retrying regains its fair share within a few burst durations.

func (st *position) retryBudget() uint64 { return repeat.Mix(st.sender, 1) }

// spendRetryBudget charges a refusal to its sender.
func (f *Fair) spendRetryBudget(st *position, cost int64) {
	if f.spend(st, st.retryBudget(), scale(st.step, 1e6, f.cfg.RetryBudget)) {
		f.front.starved.Add(cost) // raise the reserve, so that other senders get the tokens that this sender forfeits
	}
}

// penalize moves a sender that has overspent its retry budget back in the fair order.
func (f *Fair) penalize(st *position) {
	if st.penalty = f.overspent(st, st.retryBudget()); st.penalty > 0 {
		st.lag = min(st.lag, -st.penalty)
	}
}

// spend charges step to a sender's retry budget. It reports whether it made the charge although the
// budget was already overspent.
func (f *Fair) spend(st *position, budget uint64, step int64) bool {
	tag, size := &f.slot(f.senders, budget, st.front-unknownLag).Value, retryWindows*st.window
	return lagOf(tag.Load(), st.front, size) > -st.window/2 && advance(tag, st.front, size, step) < 0
}

// overspent returns the amount by which a sender has exceeded a retry budget, or 0. The budget is a
// counter (a tag), and the excess is how far that counter is ahead of the class's virtual time.
func (f *Fair) overspent(st *position, budget uint64) int64 {
	if tag := f.senders.Find(budget); tag != nil {
		return -lagOf(tag.Value.Load(), st.front, 0)
	}
	return 0
}

// retryGap returns the nanoseconds between two scheduled retries of the given cost at the given
// rate.
func retryGap(cost, rate int64) int64 {
	gap := min(scale(cost*bucket.Unit, int64(time.Second), max(rate, 1)), retryGapMax)
	return gap - min(gap/retryEarlyParts, retryEarlyMax)
}

// scheduleRetry assigns a retry time to a refused request. first is the time at which the request's
// tokens will be available. The assigned time is later than first if other requests of the tenant
// are still waiting.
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
	// Each sender takes one slot in its tenant's retry schedule, so that a flooding sender delays
	// only itself.
	if own := &f.slot(f.senders, st.sender, uint64(now)).Value; int64(own.Load()) > now || st.nest.depth == 0 {
		next(own)
	} else {
		own.Store(next(&st.account.retryAt))
	}
}

// contenders records that a tenant was refused, and returns the total weight of the tenants refused
// in this round. From that total, the caller can estimate the tenant's fair share as early as its
// first refusal.
func (f *Fair) contenders(st *position) int64 {
	v, weight := f.front, int64(st.weight)
	if round := v.rounds.Load() + 1; st.account.refusedIn.Load() != round && st.account.refusedIn.Swap(round) != round {
		v.contending.Add(weight)
	}
	return max(v.contending.Load(), weight)
}

// ScheduledRetry returns the time from now until the last retry time assigned to the request's
// sender, or 0.
func (t *Tenant) ScheduledRetry(now int64) time.Duration {
	if f := t.fair; f != nil && !f.front.earmark.isOf(t.sender, now) {
		if scheduled := f.senders.Find(t.sender); scheduled != nil {
			return time.Duration(max(int64(scheduled.Value.Load())-now, 0))
		}
	}
	return 0
}
