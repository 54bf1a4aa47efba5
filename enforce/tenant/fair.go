package tenant

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/keyed"
)

// Fair divides one class among its tenants by weighted max-min fairness. The package comment
// explains the algorithm.
type Fair struct {
	buckets *bucket.Group
	class   int
	largest int64 // units of a large request
	cfg     FairConfig
	plain   bool // the fast path Try may be used: there are no merged names and no per-tenant buckets

	// The remaining fields are shared with a successor limiter.
	front    *front
	registry *registry
	tags     *keyed.Tags // each tenant's counter of received service
	flows    *keyed.Tags // the fair-order counters (tags and fronts) of the keys and addresses within tenants
	senders  *keyed.Tags // the retry times and retry budgets of refused senders
}

// The numbers of slots in the tables Fair.flows and Fair.senders. In Fair.flows, a key takes two
// slots and an address takes one.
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
	f.front = old.front
	f.registry = old.registry
	f.flows = old.flows
	f.senders = old.senders
	if f.cfg.Keys == old.cfg.Keys {
		f.tags = old.tags
	}
	f.registry.setWeights(f.cfg.Weights)
	f.suspendLending()
}

// Capacity returns the total rate of the class's resource, for dominant resource fairness, or 0 if
// f is nil.
func (f *Fair) Capacity() int64 {
	switch {
	case f == nil:
		return 0
	case f.cfg.Capacity > 0:
		return int64(f.cfg.Capacity)
	}
	return int64(f.buckets.Rate(f.class))
}
