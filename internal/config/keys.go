package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

// KeyPolicy returns the key limits in the order of their names; nil if there are none.
func (c *Config) KeyPolicy() []policy.Limit { return c.keyPolicyWithBudgets(c.budgetUnits()) }

// budgetUnits returns the file's budgets with only the name and unit set.
func (c *Config) budgetUnits() (budgets []epoch.Budget) {
	for _, b := range c.Budgets {
		budgets = append(budgets, epoch.Budget{Name: b.Name, Unit: string(b.Limit.Unit)})
	}
	return budgets
}

// keyPolicyWithBudgets is like KeyPolicy, but looks up each limit's unit in the given budgets
// instead of the file's. A file that changes a running cluster may omit the budgets.
func (c *Config) keyPolicyWithBudgets(budgets []epoch.Budget) (limits []policy.Limit) {
	for i := range c.KeyLimits {
		l := c.KeyLimits[i].policy()
		if meansRequests(l.Unit, budgets) { // validation could not resolve this if the change lists no budgets
			l.Unit = ""
		}
		if names := budgetsIn(l.Unit, budgets); l.Unit != "" && l.CostOf == "" && len(names) == 1 && !l.OnlyCallers() {
			l.CostOf = names[0]
		}
		limits = append(limits, l)
	}
	slices.SortFunc(limits, func(a, b policy.Limit) int { return cmp.Compare(a.Name, b.Name) })
	return limits
}

func budgetsIn(unit string, budgets []epoch.Budget) (names []string) {
	for i := range budgets {
		if b := &budgets[i]; b.Tenant == nil && b.Noun() == unit {
			names = append(names, b.Name)
		}
	}
	return names
}

func (l *KeyLimit) policy() policy.Limit {
	p := policy.Limit{
		Name: l.Name, Per: l.Per.parts(), Default: l.Limit.allowed(), Unit: l.unit(),
		Burst: l.Burst, Sliding: l.Window == Sliding, Strict: l.Strict, Shadow: l.Shadow, CostOf: l.CostOf,
		Concurrent: l.Concurrent, CountStatus: slices.Compact(slices.Sorted(slices.Values(l.CountStatus))), Ban: l.Ban,
		Classes: l.classes(),
	}
	p.Unconserved = l.saysConserved(false) && !l.Strict
	p.Conserved = l.saysConserved(true) && p.IsBucket()
	p.SetMatches(l.Match.policy())
	for _, s := range l.Per {
		// Encode the default prefix length as 0, so that writing it explicitly does not change the
		// configuration's hash.
		if s.Client && s.IPv6Prefix != clientaddr.DefaultBits {
			p.IPv6Prefix = s.IPv6Prefix
		}
		if s.Client && s.IPv4Prefix != policy.MaxIPv4Prefix {
			p.IPv4Prefix = s.IPv4Prefix
		}
	}
	if p.Unit == money.Unit {
		p.CostOf, p.Burst = policy.Priced, min(l.Burst, policy.MaxUnits/money.Dollar+1)*money.Dollar
	}
	if l.Plans != nil {
		p.Plans = map[string]policy.Allowed{}
		for _, s := range l.Plans.source().parts() {
			p.PlanBy = s
		}
		for name, amounts := range l.Plans.Limits {
			p.Plans[name] = amounts.allowed()
		}
	}
	if len(l.Keys) > 0 {
		p.Keys = map[string]policy.Allowed{}
	}
	for _, key := range slices.Sorted(maps.Keys(l.Keys)) {
		if spelt, err := p.Canonical(key); err == nil { // validation reports invalid keys
			p.Keys[spelt] = l.Keys[key].allowed()
		}
	}
	return p
}

// unit returns the unit of the first numeric amount. It also searches plans and keys, because the
// default may be unlimited or blocked.
func (l *KeyLimit) unit() string {
	all := slices.Clone(l.Limit)
	for _, table := range []map[string]KeyAmounts{cmp.Or(l.Plans, &KeyPlans{}).Limits, l.Keys} {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			all = append(all, table[name]...)
		}
	}
	if i := slices.IndexFunc(all, func(a KeyAmount) bool { return a.Amount.Units > 0 }); i >= 0 {
		return all[i].Unit
	}
	return ""
}

func (p *KeyPlans) source() KeySource { return KeySource{Header: p.Header, Descriptor: p.Descriptor} }

func (s KeySources) parts() (parts []policy.Source) {
	for _, source := range s {
		parts = append(parts, source.parts()...)
	}
	return parts
}

func (s KeySource) parts() (parts []policy.Source) {
	add := func(given bool, from policy.From, name string) {
		if given {
			parts = append(parts, policy.Source{From: from, Name: name})
		}
	}
	add(s.Header != "", policy.Header, http.CanonicalHeaderKey(s.Header))
	add(s.Client, policy.Client, "")
	add(s.Query != "", policy.Query, s.Query)
	add(s.Cookie != "", policy.Cookie, s.Cookie)
	add(s.Path, policy.Path, "")
	add(s.Tenant, policy.Tenant, "")
	add(s.Descriptor != "", policy.Descriptor, s.Descriptor)
	add(s.Host, policy.Host, "")
	add(s.Clearance, policy.Clearance, "")
	return parts
}

var writtenKey = regexp.MustCompile(`^key_limits\[\d+\]\.keys\b`)

// withoutKey removes a literal key from a field path. Messages end up in logs, and the line number
// identifies the entry.
func withoutKey(path string) string { return cmp.Or(writtenKey.FindString(path), path) }

// keyLimitsToPrint returns the key limits with potentially secret keys redacted.
func (c *Config) keyLimitsToPrint() []KeyLimit {
	limits := slices.Clone(c.KeyLimits)
	for i, l := range limits {
		p := policy.Limit{Per: l.Per.parts()}
		if !p.KeyIsSecret() || len(l.Keys) == 0 {
			continue
		}
		limits[i].Keys = map[string]KeyAmounts{}
		for n, key := range slices.Sorted(maps.Keys(l.Keys)) {
			limits[i].Keys[fmt.Sprintf("%s %d %s", redacted, n+1, p.Redact(key))] = l.Keys[key]
		}
	}
	return limits
}

// saysConserved reports whether the file gives conserved that value.
func (l *KeyLimit) saysConserved(value bool) bool { return l.Conserved != nil && *l.Conserved == value }
