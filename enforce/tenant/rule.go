package tenant

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/subak-io/subak/enforce/bucket"
)

// Rule holds the settings for one tenant at this node that are derived from cluster-wide
// state.
type Rule struct {
	// Weight replaces the configured weight, unless it is 0.
	Weight Weight
	// Limit, if not nil, has the buckets of a single-class limiter that the tenant's requests must also pass. It is
	// charged, refunded and adjusted together with the class, and counts all of the tenant's
	// requests.
	Limit *bucket.Group
}

// SetRules replaces the rules of all tenants, by name. They are in force when it returns, also for
// tenants that have sent nothing yet. Each name with a rule or a weight permanently occupies an
// account, so their number is bounded to leave at least freeAccounts+1 for other tenants.
func (f *Fair) SetRules(rules map[string]Rule) error {
	if len(rules) > MaxRules {
		return fmt.Errorf("rules for %d tenants: want at most %d", len(rules), MaxRules)
	}
	rules = byLabel(rules)
	f.registry.mu.Lock()
	defer f.registry.mu.Unlock()
	f.registry.rules = rules
	f.registry.pin()
	return nil
}

func (f *Fair) hasLimits() bool {
	f.registry.mu.Lock()
	defer f.registry.mu.Unlock()
	for _, rule := range f.registry.rules {
		if rule.Limit != nil {
			return true
		}
	}
	return false
}

func (b *registry) setWeights(weights map[string]Weight) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.weights = weights
	b.pin()
}

// pin gives a permanent account to each name that has a weight or a rule, and stores the weight and
// limit in it.
func (b *registry) pin() {
	old, pinned := *b.pinned.Load(), map[string]*account{}
	for name := range b.weights {
		pinned[name] = old[name]
	}
	for name := range b.rules {
		pinned[name] = old[name]
	}
	for name, a := range old {
		if pinned[name] == nil {
			a.weight.Store(int64(UnitWeight))
			a.limit.Store(nil)
		}
	}
	changed := !maps.Equal(old, pinned)
	if changed {
		b.assignAccounts(pinned)
	}
	for name, a := range pinned {
		rule := b.rules[name]
		a.weight.Store(int64(min(max(cmp.Or(rule.Weight, b.weights[name], UnitWeight), 1), MaxWeight)))
		a.limit.Store(rule.Limit)
	}
	if changed {
		b.pinned.Store(&pinned)
		b.version.Store(b.version.Load()%(1<<16-1) + 1)
	}
}

// assignAccounts finds an account for each pinned name that lacks one: the tenant's existing
// account, else a free one, else that of the least active tenant.
func (b *registry) assignAccounts(pinned map[string]*account) {
	for i := range b.opened() {
		if a := b.account(uint64(i)); a.state.Load() == accountOpen {
			if have, wanted := pinned[a.tenant()]; wanted && have == nil {
				pinned[a.name] = a
			}
		}
	}
	var light []*account
	for _, name := range slices.Sorted(maps.Keys(pinned)) {
		if pinned[name] == nil {
			pinned[name] = b.open(name)
		}
		if pinned[name] != nil {
			continue
		}
		if len(light) == 0 {
			light = b.leastUsed(pinned) // never empty, because SetRules requires some accounts to stay unpinned
		}
		a := light[0]
		a.key.Store(0)
		b.drain(a)
		a.begin(name)
		pinned[name] = a
		light = light[1:]
	}
}

const labelMax = 64

// Label returns the name under which a tenant is reported. A name over 64 bytes is truncated, and
// ends in a hash of the full name.
func Label(name string) string {
	if len(name) <= labelMax {
		return name
	}
	return string(appendLabel(nil, name))
}

func appendLabel(dst []byte, name string) []byte {
	if len(name) <= labelMax {
		return append(dst, name...)
	}
	sum := uint64(14695981039346656037) // FNV-1a, which is the same at every node
	for i := range len(name) {
		sum = (sum ^ uint64(name[i])) * 1099511628211
	}
	return strconv.AppendUint(append(append(dst, name[:labelMax-17]...), '~'), sum, 16)
}

// lookUp returns byLabel[Label(name)] without allocating.
func lookUp[V any](byLabel map[string]V, name string) V {
	if len(name) <= labelMax || len(byLabel) == 0 {
		return byLabel[name]
	}
	var label [labelMax]byte
	return byLabel[string(appendLabel(label[:0], name))]
}
