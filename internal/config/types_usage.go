package config

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Usage configures what a node records and reports about the tenants of fair classes.
type Usage struct {
	// Names shows tenant names in the admin interface, metrics and usage files, and ratelimit
	// descriptor values in subak top and the access log. Default false: only ids appear, because a
	// name may be an API key. True if all frontends use auth.
	Names bool `yaml:"names" default:"false"`
	// Tenants is how many tenants per class get their own monthly totals; the smallest are summed
	// as "other". 1 to 100000. Default 10000.
	Tenants int `yaml:"tenants" default:"10000"`
	// Metrics is how many tenants per class get Prometheus series, four each. 0 to 1000. Default
	// 10.
	Metrics int `yaml:"metrics" default:"10"`
	// HandOver makes a stopping node transfer its usage totals to a peer, as nodes do that do not
	// set cluster.data_dir. Set it if that directory is ephemeral, like a pod's emptyDir. Default
	// false.
	HandOver bool `yaml:"hand_over" default:"false"`
}

func (k *checker) usage() {
	between(k.Report, "usage.tenants", k.c.Usage.Tenants, 1, 100_000, "write 10000")
	between(k.Report, "usage.metrics", k.c.Usage.Metrics, 0, 1000, "write 10; the usage file has the others")
}

// Allowance is an amount for each calendar day or month, such as 2M/month.
type Allowance struct {
	epoch.Allowance
	Unit    Unit
	Written string
}

// MarshalText returns the allowance as it was written.
func (a Allowance) MarshalText() ([]byte, error) { return []byte(a.Written), nil }

// UnmarshalText parses an amount, in the syntax of rates, per day or month.
func (a *Allowance) UnmarshalText(text []byte) error {
	s := strings.TrimSpace(string(text))
	bad := func(what string) error {
		return yamlfile.Wrong(fmt.Sprintf("%q %s", s, what), "write an amount for a day or a month, such as 50000/day, 2M/month or 5TB/month")
	}
	if err := cmp.Or(notInDollars(s), checkSeparators(s)); err != nil {
		return err
	}
	left, per, _ := cutRate(s)
	*a = Allowance{Written: s}
	if a.Per = calendarPeriod(per); a.Per == "" {
		return bad("is not per day or per month")
	}
	mantissa, decimals, word, ok := cutNumber(strings.TrimSpace(left))
	if !ok {
		return bad("does not start with a plain decimal number")
	}
	unit, scale, divisor, err := unitOf(word, s)
	if err != nil {
		return err
	}
	n, rest := new(big.Int).QuoRem(mantissa.Mul(mantissa, big.NewInt(scale)), new(big.Int).Mul(pow10(decimals), big.NewInt(divisor)), new(big.Int))
	if rest.Sign() != 0 || n.Sign() == 0 || n.Cmp(big.NewInt(epoch.MaxAllowance)) > 0 {
		return bad("is not a whole number from 1 to 10^18")
	}
	a.Amount, a.Unit = n.Int64(), unit
	return nil
}

func calendarPeriod(word string) calendar.Period {
	switch strings.ToLower(strings.TrimSpace(word)) {
	case "d", "day":
		return calendar.Day
	case "mo", "month", "months":
		return calendar.Month
	}
	return ""
}

func epochAllowances(list []Allowance) (out []epoch.Allowance) {
	for _, a := range list {
		out = append(out, a.Allowance)
	}
	slices.SortFunc(out, func(a, b epoch.Allowance) int { return cmp.Compare(a.Per, b.Per) })
	return out
}

func (k *checker) allowances(path string, b *Budget, list []Allowance) {
	for i, a := range list {
		switch at := fmt.Sprintf("%s.allowances[%d]", path, i); {
		case k.Bad(at):
		case a.Amount == 0:
			k.Fault(at, "is empty", "write an amount such as 50000/day")
		case b.Limit.Unit != "" && a.Unit != b.Limit.Unit:
			k.Fault(at, fmt.Sprintf("%s is not in the unit of the budget's limit, %v", a.Written, b.Limit), "write it in the same unit, as in 50000/day, 5TB/month or 2M tokens/month")
		case slices.ContainsFunc(list[:i], func(o Allowance) bool { return o.Per == a.Per }):
			k.Fault(at, fmt.Sprintf("is a second allowance per %s", a.Per), "keep one of the two")
		}
	}
}

// tenantLimits checks the limits and allowances of named tenants.
func (k *checker) tenantLimits(path string, b *Budget, t *Tenants) {
	for i, n := range t.Named {
		at := fmt.Sprintf("%s.named[%d]", path, i)
		k.allowances(at, b, n.Allowances)
		switch at += ".limit"; {
		case n.Limit == nil || k.Bad(at) || n.Limit.Blocked():
		case b.Limit.Unit != "" && n.Limit.Unit != b.Limit.Unit:
			k.Fault(at, fmt.Sprintf("%v is not in the unit of the budget's limit, %v", n.Limit, b.Limit), "write it in the same unit")
		}
	}
}

// limitedTenant is a tenant that has a limit or an allowance, and the classes that configure it.
type limitedTenant struct {
	name       string
	limit      Limit // the budget's limit, if the tenant has only allowances
	written    bool  // the limit was set explicitly for the tenant
	allowances []epoch.Allowance
	classes    []string
	differs    bool // the classes configure the tenant differently
}

func (b *Budget) limitedTenants() (list []*limitedTenant) {
	byName := map[string]*limitedTenant{}
	for _, class := range b.Classes {
		for _, n := range cmp.Or(class.Tenants, &Tenants{}).Named {
			if n.Limit == nil && len(n.Allowances) == 0 {
				continue
			}
			t := &limitedTenant{name: n.Name, limit: *cmp.Or(n.Limit, &b.Limit), allowances: epochAllowances(n.Allowances)}
			t.written = n.Limit != nil
			if n.Limit.Blocked() {
				t.limit = Limit{Amount: Amount{Rate: epoch.BlockedRate}}
			}
			if byName[n.Name] == nil {
				byName[n.Name] = t
				list = append(list, t)
			}
			first := byName[n.Name]
			first.classes = append(first.classes, class.Name)
			first.differs = first.differs || first.limit.Rate != t.limit.Rate || !slices.Equal(first.allowances, t.allowances)
		}
	}
	return list
}

// Bounds on the number of tenants with their own limit, and of allowances. Each tenant limit
// enlarges every gossip message. Allowances take turns in those messages, so each additional one
// delays the others.
const (
	maxLimitedTenants = 200
	maxAllowances     = 100
)

// countLimits checks that classes agree on each tenant's limits, and bounds the total number of
// tenant limits and allowances.
func (k *checker) countLimits() {
	tenants := 0
	for i := range k.c.Budgets {
		for _, t := range k.c.Budgets[i].limitedTenants() {
			tenants++
			if t.differs {
				k.Fault(fmt.Sprintf("budgets[%d].classes", i), fmt.Sprintf("tenant %q has different limits or allowances in %s", t.name, strings.Join(t.classes, " and ")),
					"write the same in each: the classes of a budget share them")
			}
		}
	}
	if n := k.c.countAllowances(); tenants > maxLimitedTenants || n > maxAllowances {
		k.Fault("budgets", fmt.Sprintf("has %d limited tenants and %d allowances; at most %d and %d are possible", tenants, n, maxLimitedTenants, maxAllowances),
			"bound the other tenants by their weight or by tenants.each")
	}
}

func (c *Config) countAllowances() (n int) {
	for i := range c.Budgets {
		n += len(c.Budgets[i].Allowances)
		for _, t := range c.Budgets[i].limitedTenants() {
			n += len(t.allowances)
		}
	}
	return n
}

// AddLimits adds allowances and per-tenant limits to d, whose budgets must be in the file's order.
func (c *Config) AddLimits(d *epoch.Document) {
	for i := range c.Budgets {
		d.Budgets[i].Allowances = epochAllowances(c.Budgets[i].Allowances)
		for _, t := range c.Budgets[i].limitedTenants() {
			own := d.Budgets[i].ForTenant(epoch.TenantOf{Name: t.name, Period: t.limit.Period, Classes: t.classes}, t.limit.Rate)
			own.Allowances = t.allowances
			d.Budgets = append(d.Budgets, own)
		}
	}
}
