package enforce

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/subak-io/subak/allocator"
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
//   - fair_tag.go: the tags of tenants.
//   - fair_nest.go: keys, addresses and priorities inside a tenant.
//   - fair_bound.go: the same, where the tenant's own bucket is the bottleneck.
//   - fair_front.go: the front, and what is measured once per round.
//   - fair_reserve.go: how many tokens a request must leave; fair_trim.go measures what
//     the others need, and fair_shallow.go adds to it in a deep bucket.
//   - fair_decide.go: the decision; fair_quick.go is its fast path.
//   - fair_refusal.go: what a refusal counts as, and when the request could pass.
//   - fair_retry.go: the fee on repeats, the retry budget, staggered Retry-After.
//   - fair_account.go: counters by name.
//   - fair_rule.go: weights and limits by name.
//   - fair_tuning.go: the constants, with their reasons.

// Weight is a tenant's weight in thousandths, 1..MaxWeight.
type Weight int64

// Bounds and defaults of a fair class.
const (
	UnitWeight Weight = 1000 // of a tenant that is not named
	MaxWeight         = 1000 * UnitWeight
	MaxNamed          = 1000 // entries of FairConfig.Weights
	MaxRules          = 2000 // entries passed to Fair.SetRules

	MinRetryBudget = 2_000_000 // clients that obey Retry-After stay below this
	MaxRetryBudget = 100_000_000
	MaxCredits     = 24 * time.Hour // for how long a node may remember credits
)

// FairConfig says how the tenants of one class share it. The zero value gives equal parts.
type FairConfig struct {
	// Weights are the weights of the named tenants, by [Request].Name.
	Weights map[string]Weight
	// Together makes all other names one tenant, whose name is "". They share its part, and
	// the bound of a TenantConfig, equally.
	Together bool
	// RetryBudget is how much of the work of one key at one address may be refused, in parts
	// per million of its tenant's fair part. Beyond that, it is served last. 0 means no limit.
	RetryBudget int64
	// Burst is how much time's worth of its part a tenant can save up. 0 means the limiter's.
	Burst time.Duration
	// Keys is how many tenants the table is made for, at 28 bytes each. 0 means DefaultKeys.
	Keys int
	// Capacity is the size of the resource, by which [DecideAll] compares costs in different
	// budgets. 0 means the class's rate in force.
	Capacity allocator.Rate
}

// Validate returns every error in the configuration. c may be nil.
func (c *FairConfig) Validate() error {
	if c == nil {
		return nil
	}
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(len(c.Weights) <= MaxNamed, "%d named tenants: want at most %d", len(c.Weights), MaxNamed)
	for name, w := range c.Weights {
		check(w >= 1 && w <= MaxWeight, "weight %d of tenant %q: want 1..%d", w, name, MaxWeight)
	}
	check(c.RetryBudget == 0 || c.RetryBudget >= MinRetryBudget && c.RetryBudget <= MaxRetryBudget,
		"retry budget %d: want 0 or %d..%d", c.RetryBudget, MinRetryBudget, MaxRetryBudget)
	check(c.Burst >= 0, "burst %v: want a positive duration", c.Burst)
	check(c.Keys >= 0 && c.Keys <= MaxKeys, "keys %d: want 1..%d", c.Keys, MaxKeys)
	check(c.Capacity >= 0, "capacity %d: want 0 or more", c.Capacity)
	return errors.Join(errs...)
}

// Equal reports whether both configure the same. Either may be nil.
func (c *FairConfig) Equal(o *FairConfig) bool {
	if c == nil || o == nil {
		return c == o
	}
	return maps.Equal(c.Weights, o.Weights) && c.Together == o.Together && c.RetryBudget == o.RetryBudget &&
		c.Burst == o.Burst && c.Keys == o.Keys && c.Capacity == o.Capacity
}

// Fair is the tenants of one fair class at this node. It is safe for concurrent use.
type Fair struct {
	owner *Limiter
	class int
	cfg   FairConfig // with the defaults filled in, and Weights by TenantLabel
	plain bool       // the class has no setting that quick ignores

	// A successor shares these.
	front   *front
	book    *book
	tags    *keyed.Tags // of tenants
	flows   *keyed.Tags // the tags and fronts inside tenants
	senders *keyed.Tags // the retry times and retry budgets of refused senders
}

// The sizes of Fair.flows, in which a key takes two slots and an address one, and of Fair.senders.
const flowSlots, senderSlots = 1 << 15, 1 << 13

// newFair returns the state of every fair class, or nil if there is none.
func newFair(l *Limiter, cfg LimiterConfig, now int64) (out []*Fair) {
	for k, c := range cfg.Fair {
		if c == nil {
			continue
		}
		if out == nil {
			out = make([]*Fair, cfg.Classes)
		}
		f := &Fair{owner: l, class: k, cfg: *c, front: newFront(now), book: newBook()}
		f.cfg.Burst, f.cfg.Keys = cmp.Or(c.Burst, l.shape.burst), cmp.Or(c.Keys, DefaultKeys)
		f.plain = !c.Together && (cfg.Tenants == nil || cfg.Tenants[k] == TenantConfig{})
		f.cfg.Weights = byLabel(c.Weights)
		f.tags, f.flows, f.senders = keyed.NewTags(f.cfg.Keys), keyed.NewTags(flowSlots), keyed.NewTags(senderSlots)
		f.book.setWeights(f.cfg.Weights)
		out[k] = f
	}
	return out
}

// inheritFair keeps the predecessor's tags, counts and rules.
func (l *Limiter) inheritFair(before *Limiter, from []int) {
	for k, f := range l.fair {
		old := before.Fair(from[k])
		if f == nil || old == nil {
			continue
		}
		f.front, f.book, f.flows, f.senders = old.front, old.book, old.flows, old.senders
		if f.cfg.Keys == old.cfg.Keys {
			f.tags = old.tags
		}
		f.book.setWeights(f.cfg.Weights)
	}
}

// Fair returns the tenants of a class, or nil unless the class is fair.
func (l *Limiter) Fair(class int) *Fair {
	if uint(class) >= uint(len(l.fair)) {
		return nil
	}
	return l.fair[class]
}

// fairOf returns the tenants of r's class, or nil if it is not fair or r is invalid.
func (l *Limiter) fairOf(r *Request) *Fair {
	if !l.isFair(r.Class, r.Cost) {
		return nil
	}
	return l.fair[r.Class]
}

func (l *Limiter) isFair(class int, cost int64) bool {
	return uint(class) < uint(len(l.fair)) && l.fair[class] != nil && uint64(cost-1) < MaxCost
}

// Weight returns a tenant's configured weight.
func (f *Fair) Weight(name string) Weight {
	return cmp.Or(lookUp(f.cfg.Weights, name), UnitWeight)
}
