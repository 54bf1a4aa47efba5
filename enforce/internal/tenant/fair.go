package tenant

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/keyed"
)

// A fair class shares its tokens among its tenants by weighted max-min, without a queue.
//
// Each tenant has a tag: the cost that it was served, divided by its weight. The class has a
// front: the tag of the tenants that were served most. A fair queue would serve the lowest
// tag first. Here the class's bucket does the sorting: the nearer a tenant is to the front,
// the more tokens it must leave in the bucket. Tenants at the front thus get only what all
// others have left, but they get all of that, and their admissions move the front.
//
// Fairness only ever refuses. The buckets of class and budget keep the bound.
//
//   - reserve.go: how many tokens a request must leave; trim.go measures what the others
//     need, and shallow.go adds to it in a deep bucket.
//   - tag.go: the tags of tenants.
//   - front.go: the front, and what is measured once per round.
//   - nest.go: keys, addresses and priorities inside a tenant.
//   - inside.go: the same, where the tenant's own bucket is the bottleneck.
//   - count.go: what an outcome does to the tenant's standing and account.
//   - retry.go: the fee on repeats, the retry budget, staggered Retry-After.
//   - account.go, rule.go: counters, weights and limits by name.
//   - tuning.go: the constants, with their reasons.

// Weight is a tenant's weight in thousandths.
type Weight int64

// The weight of a tenant that is not named, and the highest.
const (
	UnitWeight Weight = 1000
	MaxWeight         = 1000 * UnitWeight
)

// FairConfig is a valid enforce.FairConfig with the defaults filled in, and Weights by [Label].
type FairConfig struct {
	Weights     map[string]Weight
	Together    bool
	RetryBudget int64
	Burst       time.Duration
	Keys        int
	Capacity    allocator.Rate
}

// Fair divides one class among its tenants.
type Fair struct {
	buckets *bucket.Group
	class   int
	largest int64 // units of a large request
	cfg     FairConfig
	plain   bool // the class has no setting that Try ignores

	// A successor shares these.
	front    *front
	registry *registry
	tags     *keyed.Tags // of tenants
	flows    *keyed.Tags // the tags and fronts inside tenants
	senders  *keyed.Tags // the retry times and retry budgets of refused senders
}

// The sizes of Fair.flows, in which a key takes two slots and an address one, and of Fair.senders.
const flowSlots, senderSlots = 1 << 15, 1 << 13

func newFair(buckets *bucket.Group, class int, cfg FairConfig, now int64) *Fair {
	f := &Fair{
		buckets: buckets, class: class, largest: buckets.Largest(), cfg: cfg,
		plain: !cfg.Together && buckets.TenantRate(class) == nil, front: newFront(now), registry: newRegistry(),
		tags: keyed.NewTags(cfg.Keys), flows: keyed.NewTags(flowSlots), senders: keyed.NewTags(senderSlots),
	}
	f.registry.setWeights(cfg.Weights)
	return f
}

// inherit keeps the predecessor's tags, counts and rules.
func (f *Fair) inherit(old *Fair) {
	f.front, f.registry, f.flows, f.senders = old.front, old.registry, old.flows, old.senders
	if f.cfg.Keys == old.cfg.Keys {
		f.tags = old.tags
	}
	f.registry.setWeights(f.cfg.Weights)
	f.suspendLending()
}

// Weight returns a tenant's configured weight.
func (f *Fair) Weight(name string) Weight { return cmp.Or(lookUp(f.cfg.Weights, name), UnitWeight) }

// Capacity returns the size of the resource that the class stands for, or 0 if f is nil.
func (f *Fair) Capacity() int64 {
	switch {
	case f == nil:
		return 0
	case f.cfg.Capacity > 0:
		return int64(f.cfg.Capacity)
	}
	return int64(f.buckets.Rate(f.class))
}
