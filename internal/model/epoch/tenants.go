package epoch

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/tenant"
)

// Tenants configures how the tenants of one class share it. SharePPM or Rate caps each tenant on
// each node. At most one of the two is set, and exactly one if Fair is nil.
type Tenants struct {
	Class    string         `json:"class"`
	SharePPM int64          `json:"share_ppm,omitempty"` // parts per million of the class's share
	Rate     allocator.Rate `json:"rate,omitempty"`
	Burst    time.Duration  `json:"burst_ns,omitempty"` // 0 means the budget's
	Keys     int            `json:"keys"`
	Fair     *Fair          `json:"fair,omitempty"`
}

// Fair is the settings of a class that its tenants share by weight; see [tenant.FairConfig].
type Fair struct {
	Named          []NamedTenant `json:"named,omitempty"` // sorted by name
	Together       bool          `json:"together,omitempty"`
	RetryBudgetPPM int64         `json:"retry_budget_ppm,omitempty"`
	Credits        time.Duration `json:"credits_ns,omitempty"`
}

// NamedTenant is the settings of one tenant.
type NamedTenant struct {
	Name   string        `json:"name"`
	Weight tenant.Weight `json:"weight"` // in thousandths
}

// Bounded reports whether the class has a per-tenant rate limit. t may be nil.
func (t *Tenants) Bounded() bool { return t != nil && (t.SharePPM != 0 || t.Rate != 0) }

// FairConfigs returns [enforce.LimiterConfig].Fair of the budget: nil if no class is fair.
func (b *Budget) FairConfigs() (out []*tenant.FairConfig) {
	for k, class := range b.Spec.Classes {
		if t := b.TenantsOf(class.Name); t != nil && t.Fair != nil {
			if out == nil {
				out = make([]*tenant.FairConfig, len(b.Spec.Classes))
			}
			out[k] = t.fairConfig(b.Spec.Budget)
		}
	}
	return out
}

func (t *Tenants) fairConfig(capacity allocator.Rate) *tenant.FairConfig {
	c := &tenant.FairConfig{
		Weights: map[string]tenant.Weight{}, Together: t.Fair.Together, RetryBudget: t.Fair.RetryBudgetPPM,
		Burst: t.Burst, Keys: t.Keys, Capacity: capacity,
	}
	for _, n := range t.Fair.Named {
		c.Weights[n.Name] = n.Weight
	}
	return c
}

func cloneTenants(all []Tenants) []Tenants {
	all = slices.Clone(all)
	for i, t := range all {
		if t.Fair != nil {
			f := *t.Fair
			f.Named = slices.Clone(f.Named)
			all[i].Fair = &f
		}
	}
	return all
}

func (t *Tenants) validateFair() error {
	if t.Fair == nil {
		return nil
	}
	for i, n := range t.Fair.Named {
		if !goodName(n.Name) || i > 0 && t.Fair.Named[i-1].Name >= n.Name {
			return fmt.Errorf("tenant %q: invalid name, or out of order", n.Name)
		}
	}
	if c := t.Fair.Credits; c < 0 || c > tenant.MaxCredits {
		return fmt.Errorf("credits %v: want 0 to %v", c, tenant.MaxCredits)
	}
	return t.fairConfig(0).Validate()
}

// words formats all settings but those of the named tenants.
func (t *Tenants) words(unit string) string {
	if t == nil {
		return "none"
	}
	var parts []string
	add := func(set bool, words string) {
		if set {
			parts = append(parts, words)
		}
	}
	if f := t.Fair; f != nil {
		add(true, "fair")
		add(f.Together, "unnamed together")
		add(f.RetryBudgetPPM > 0, "retry budget "+share(f.RetryBudgetPPM))
		add(f.Credits > 0, "credits "+f.Credits.String())
	}
	add(t.SharePPM > 0, share(t.SharePPM)+" each")
	add(t.Rate > 0, rate(t.Rate, unit)+" each")
	add(t.Burst > 0, "burst "+t.Burst.String())
	return fmt.Sprintf("%s, %d keys", strings.Join(parts, ", "), t.Keys)
}

func (n NamedTenant) words() string {
	return "weight " + strconv.FormatFloat(float64(n.Weight)/float64(tenant.UnitWeight), 'f', -1, 64)
}

// compareNamed calls note with the old and new settings of each tenant that the class lists by name
// in either version of the budget.
func compareNamed(class string, before, after *Budget, note func(Difference)) {
	var names []string
	words := [2]map[string]string{{}, {}}
	for side, b := range []*Budget{before, after} {
		if t := b.TenantsOf(class); t != nil && t.Fair != nil {
			for _, n := range t.Fair.Named {
				names = append(names, n.Name)
				words[side][n.Name] = n.words()
			}
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		note(Difference{
			What: fmt.Sprintf("class %s: tenant %q", class, name), public: fmt.Sprintf("class %s: tenant %v", class, IDOf(name)),
			Before: cmp.Or(words[0][name], "not named"), After: cmp.Or(words[1][name], "not named"),
		})
	}
}

// keysMax is the maximum number of tenants that one class can track.
const keysMax = 1 << 24

// validateTenants requires at most one entry for each class, in the order of the classes.
func (b *Budget) validateTenants() error {
	k := 0
	for _, t := range b.Tenants {
		for k < len(b.Spec.Classes) && b.Spec.Classes[k].Name != t.Class {
			k++
		}
		outOfRange := t.SharePPM < 0 || t.SharePPM > allocator.Whole || t.Rate < 0
		hasBothBounds := t.SharePPM > 0 && t.Rate > 0
		hasNoEffect := !t.Bounded() && t.Fair == nil // a fair class needs no bound
		switch {
		case k == len(b.Spec.Classes):
			return fmt.Errorf("tenants of class %q: no such class, or out of order", t.Class)
		case outOfRange || hasBothBounds || hasNoEffect:
			return fmt.Errorf("tenants of class %q: share %d and rate %d: exactly one must be set", t.Class, t.SharePPM, t.Rate)
		case t.Burst < 0 || t.Burst > time.Hour || t.Keys < 1 || t.Keys > keysMax:
			return fmt.Errorf("tenants of class %q: burst %s and %d keys: must be 0 to 1h and 1 to %d", t.Class, t.Burst, t.Keys, keysMax)
		}
		if err := t.validateFair(); err != nil {
			return fmt.Errorf("tenants of class %q: %w", t.Class, err)
		}
		k++
	}
	return nil
}

// TenantsOf returns the settings for the tenants of a class, or nil.
func (b *Budget) TenantsOf(class string) *Tenants {
	for i := range b.Tenants {
		if b.Tenants[i].Class == class {
			return &b.Tenants[i]
		}
	}
	return nil
}
