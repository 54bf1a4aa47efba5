package tenant

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// This file describes a tenant's limits and remaining quota for responses to clients.

// Spendable reduces the quota of a fair class to the tokens that fairness lets the tenant spend.
func (t *Tenant) Spendable(v bucket.View, q bucket.Quota) bucket.Quota {
	if t.fair != nil {
		q.Tokens = min(q.Tokens, t.fair.spendable(&t.position, v, t.cost))
	}
	return q
}

// SmallestBucket returns the least of size and the sizes of the tenant's own buckets, in
// micro-units. It ignores sizes of 0, which mean that the node has no share yet.
func (t *Tenant) SmallestBucket(now, size int64) int64 {
	var limit, bound int64
	if t.limit != nil {
		limit = t.limit.At(now).Size(0)
	}
	if t.bounded {
		bound = int64(t.terms(now, t.cost).Cap)
	}
	for _, own := range [...]int64{limit, bound} {
		if size == 0 || own > 0 && own < size {
			size = own
		}
	}
	return size
}

func (t *Tenant) boundQuota(v bucket.View) bucket.Quota {
	c := t.table.tenantRate.Terms(v, t.cost)
	return t.table.tenantRate.Quota(v, c.Cap, t.table.bounds.Level(t.key, c), math.MaxInt64)
}

// Tightest describes whichever of the tenant's own limits has the fewest units remaining, and
// returns that limit's refill rate at this node. It returns the zero Limit if the tenant has no
// limit.
func (t *Tenant) Tightest(v bucket.View) (l binding.Limit, rate allocator.Rate) {
	switch {
	case t.bounded:
		l, rate = t.describeBound(v)
	case t.limit.Own():
		l, rate = t.describeLimit(v.Now())
	}
	if t.keptInside(v.Now()) != cause.None {
		l.Remaining = 0
	}
	l.Tighten(t.describeAllowance(v.Now(), 0))
	if l.Renews {
		rate = 0
	}
	return l, rate
}

// Refusing describes the tenant's limit that refused a request with the given cause. Reset is at
// least the time until that limit has enough tokens, even if this exceeds the one-hour cap on waits
// that buckets report.
func (t *Tenant) Refusing(v bucket.View, why cause.Cause) (l binding.Limit) {
	switch {
	case why == cause.TenantAllowance:
		return t.describeAllowance(v.Now(), t.cost)
	case t.bounded && why != cause.TenantLimit:
		l, _ = t.describeBound(v)
		c := t.table.tenantRate.Terms(v, t.cost)
		l.Reset = t.table.tenantRate.TimeAtFixedRate(int64(c.Need) - t.table.bounds.Level(t.key, c))
	case t.limit != nil:
		l, _ = t.describeLimit(v.Now())
		l.Reset = 0
	}
	return l
}

func (t *Tenant) describeBound(v bucket.View) (binding.Limit, allocator.Rate) {
	q := t.boundQuota(v)
	return t.table.tenantRate.Limit(v, q), q.Rate
}

func (t *Tenant) describeLimit(now int64) (binding.Limit, allocator.Rate) {
	v := t.limit.At(now)
	q := v.Bucket(0)
	l := v.Limit(0, q)
	l.Name = binding.Tenant
	return l, q.Rate
}

func (t *Tenant) describeAllowance(now, cost int64) (l binding.Limit) {
	if t.limit != nil {
		l = t.limit.At(now).Allowance(cost)
		l.Name = binding.OfTenant(l.Name)
	}
	return l
}

// Refusal is the last refusal of a tenant at this node.
type Refusal struct {
	Cause cause.Cause
	Ago   time.Duration
}

// causeBits masks the low bits of a timestamp that store a cause, so that both fit in one word.
const causeBits = 1<<8 - 1

func (a *account) recordRefusal(now int64, why cause.Cause) {
	a.refusal.Store(now&^causeBits | int64(why))
}

// Refusals returns the last refusal of each tenant that has an account and was refused, by [Label].
func (f *Fair) Refusals(now int64) map[string]Refusal {
	b, all := f.registry, map[string]Refusal{}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.opened() {
		if a := b.account(uint64(i)); a.state.Load() == accountOpen && a.refusal.Load() != 0 {
			last := a.refusal.Load()
			all[a.tenant()] = Refusal{cause.Cause(last & causeBits), time.Duration(max(now-last, 0))}
		}
	}
	return all
}
