package keycheck

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/gateway/queue"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// payer identifies a claim's count together with its amount, which differs between plans.
func payer(c *keylimit.Claim) uint64 { return c.ID + uint64(c.Rule.Limit) }

// certain returns copies of the claims that can refuse and whose cost is fixed. One that varies may turn
// out to be nothing.
func (t *Tab) certain() (claims []keylimit.Claim) {
	for i := 0; t != nil && i < len(t.items); i++ {
		if it := &t.items[i]; !it.Shadow && !it.cost.Varies {
			for _, c := range t.claims[it.own.from:it.own.to] {
				c.Cost = it.cost.Units // a refund has cleared it
				claims = append(claims, c)
			}
		}
	}
	return claims
}

// AppendNeeds appends what a request that was refused is certain to pay when it passes.
func (t *Tab) AppendNeeds(to []queue.Need) []queue.Need {
	for _, c := range t.certain() {
		to = append(to, queue.Need{Limit: payer(&c), Units: c.Cost})
	}
	return to
}

// AppendSupplies appends upper bounds on what the limits of those needs admit from now on. It may wait
// for other nodes, but not beyond ctx.
func (t *Tab) AppendSupplies(ctx context.Context, to []queue.Supply) []queue.Supply {
	claims := t.certain()
	if len(claims) > 0 {
		t.Probe(ctx, claims)
	}
	for i := range claims {
		if c := &claims[i]; c.Remaining >= 0 && c.Cause == wire.Spent {
			to = append(to, supplyOf(c))
		}
	}
	return to
}

func supplyOf(c *keylimit.Claim) queue.Supply {
	r := &c.Rule
	s := queue.Supply{Limit: payer(c), Step: r.Limit, Every: r.Period}
	switch {
	case r.Kind == count.Bucket: // it is full after Reset
		s.Even, s.First = true, c.Reset-time.Duration(wide.MulDiv(r.Burst-1, int64(r.Period), r.Limit, math.MaxInt64/2)+1)
	case !c.OK:
		s.Units, s.First = max(c.Cost-1, c.Remaining), c.Retry
	case r.Kind == count.Sliding: // what it has used may come back at any time
		s.Units, s.First = r.Limit, r.Period
	default:
		s.Units, s.First = c.Remaining, c.Reset
	}
	return s
}

// ShortestWait returns the wait of the amount that has room soonest, among those that have refused.
func (t *Tab) ShortestWait() time.Duration {
	shortest := time.Duration(math.MaxInt64)
	for i := range t.claims {
		if c := &t.claims[i]; c.Refuses() {
			shortest = min(shortest, c.Retry)
		}
	}
	return shortest
}

// RefuseFor refuses and counts a request that cannot pay in time, if the shortfall is of one of its
// needs, and reports whether it is.
func (t *Tab) RefuseFor(short queue.Shortfall) bool {
	if t == nil {
		return false
	}
	by := slices.IndexFunc(t.claims, func(c keylimit.Claim) bool { return payer(&c) == short.Limit })
	if by < 0 {
		return false
	}
	for i := range t.claims {
		t.claims[i].Verdict = replication.Unknown() // it is from before the wait
	}
	t.claims[by].Verdict = replication.Verdict{Cause: wire.Spent, Retry: short.Wait}
	t.report(false)
	return true
}
