package keycheck

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/queue"
)

// chargeID identifies a charge's count together with its class, and its limit, which differs between plans.
func chargeID(c *keylimit.Charge) uint64 { return c.ClassID() + uint64(c.Rule.Limit) }

// fixedCharges returns copies of the charges that have a fixed cost and are not in shadow mode.
// Variable costs and holds are excluded because they may turn out to be zero.
func (w *Waiter) fixedCharges() (charges []keylimit.Charge) {
	for i := 0; w != nil && i < len(w.items); i++ {
		if it := &w.items[i]; !it.Shadow && !it.cost.Varies {
			for _, c := range w.charges[it.chargeSpan.from:it.chargeSpan.to] {
				c.Cost = it.cost.Units // a refund has set Cost to 0
				if !lastsUntilSettled(&c) {
					charges = append(charges, c)
				}
			}
		}
	}
	return charges
}

// AppendNeeds appends the units that a refused request will certainly be charged when it is
// admitted later.
func (w *Waiter) AppendNeeds(to []queue.Need) []queue.Need {
	for _, c := range w.fixedCharges() {
		to = append(to, queue.Need{Limit: chargeID(&c), Units: c.Cost})
	}
	return to
}

// AppendSupplies appends, for each limit that AppendNeeds reports, an upper bound on how many units
// become available over time. The wait queue uses it to refuse early a request that cannot be
// admitted before its deadline. It may wait for other nodes until ctx is done.
func (w *Waiter) AppendSupplies(ctx context.Context, to []queue.Supply) []queue.Supply {
	charges := w.fixedCharges()
	if len(charges) > 0 {
		w.Probe(ctx, charges)
	}
	for i := range charges {
		if c := &charges[i]; c.Remaining >= 0 && c.Cause == wire.Spent {
			to = append(to, supplyOf(c))
		}
	}
	return to
}

func supplyOf(c *keylimit.Charge) queue.Supply {
	r := &c.Rule
	s := queue.Supply{Limit: chargeID(c), Step: r.Limit, Every: r.Period}
	switch {
	case r.Kind == count.Bucket: // the bucket is full after Reset
		s.Even, s.First = true, c.Reset-time.Duration(wide.MulDiv(r.Burst-1, int64(r.Period), r.Limit, math.MaxInt64/2)+1)
	case !c.OK:
		s.Units, s.First = max(c.Cost-1, c.Remaining), c.Retry
	case r.Kind == count.Sliding: // used units may expire at any time
		s.Units, s.First = r.Limit, r.Period
	default:
		s.Units, s.First = c.Remaining, c.Reset
	}
	return s
}

const (
	// SettleTime is how long a request waits before it trusts the remaining quota of its key limits.
	// An earlier reading may be too low: concurrent requests charge those keys provisionally, and
	// refund the charge if another limit refuses them.
	SettleTime = 50 * time.Millisecond
	// maxPollInterval bounds the time between the attempts of a queued request. A limit's reset time
	// is known, but capacity may come earlier if an operator raises the limit or other requests
	// refund their estimates.
	maxPollInterval = time.Second
	// holdPollInterval is the time between attempts while open holds refuse a request. Any node may
	// settle them at any time. Only the first request in a key's queue makes attempts.
	holdPollInterval = 20 * time.Millisecond
)

// Outlook returns, for a refused request that has waited so long, the earliest time after which it
// could be admitted, and the delay until its next attempt. never is set if waiting cannot help.
func (w *Waiter) Outlook(waited time.Duration) (earliest, retryAfter time.Duration, never bool) {
	if w == nil {
		return 0, maxPollInterval, false
	}
	switch limit := (Outcome{w.ledger}).Result().Limit; limit.Cause {
	case cause.Concurrent, cause.Held:
		return 0, holdPollInterval, false
	case cause.KeyLimit, cause.Banned:
		earliest = limit.Reset
		if waited < SettleTime {
			earliest = min(earliest, w.shortestWait())
		}
		return earliest, min(limit.Reset, maxPollInterval), false
	default:
		return 0, maxPollInterval, limit.Cause.Final()
	}
}

// attemptRoundTrips is the number of round trips that a queued request's attempt may take: one to read the
// counts, one for the token request in flight, and one for its own.
const attemptRoundTrips = 3

// AttemptTime returns how long an attempt may take while all nodes are healthy.
func (w *Waiter) AttemptTime() (roundTrips time.Duration) {
	w.Counter.With(func(core *replication.Core, _ int64) { roundTrips = attemptRoundTrips * core.LongestRoundTrip() })
	return roundTrips
}

// shortestWait returns the minimum retry delay among the amounts that refused the request.
func (w *Waiter) shortestWait() time.Duration {
	shortest := time.Duration(math.MaxInt64)
	for i := range w.charges {
		if c := &w.charges[i]; c.Refuses() {
			shortest = min(shortest, c.Retry)
		}
	}
	return shortest
}

// RefuseFor records a refusal for a queued request that cannot get its units before its deadline.
// It does nothing and returns false if the shortfall concerns none of this check's limits.
func (w *Waiter) RefuseFor(short queue.Shortfall) bool {
	if w == nil {
		return false
	}
	by := slices.IndexFunc(w.charges, func(c keylimit.Charge) bool { return chargeID(&c) == short.Limit })
	if by < 0 {
		return false
	}
	for i := range w.charges {
		w.charges[i].Verdict = replication.Unknown() // discard the verdict from before the request was queued
	}
	w.charges[by].Verdict = replication.Verdict{Cause: wire.Spent, Retry: short.Wait}
	w.metrics().report(false)
	return true
}

// Refill describes the amount that has refused the request for longest: its identity, the time after
// which its capacity is lost unless it is used, and the time before which it has none. slotFill stands
// for the time in which holds end. All are zero if no count has refused the request.
func (w *Waiter) Refill(slotFill time.Duration) (id uint64, fill, retry time.Duration) {
	for i := 0; w != nil && i < len(w.charges); i++ {
		c := &w.charges[i]
		if !c.Refuses() || c.Retry < retry {
			continue
		}
		switch why := causeOf(c); {
		case why.Final():
			return 0, 0, 0
		case why == cause.Concurrent, why == cause.Held:
			id = c.ClassID()
			fill = slotFill
			retry = 0
		case c.Rule.Kind == count.Bucket:
			id = c.ClassID()
			fill = max(c.Reset, c.Retry)
			retry = c.Retry
		default: // a window may begin with its first request, so any delay loses some of its capacity
			id = c.ClassID()
			fill = c.Rule.Period / 4
			retry = c.Retry
		}
	}
	return id, fill, retry
}
