package config

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/enforce/cost"
)

// This file describes tenants, allowances and charges in unambiguous words that differ from the
// file's syntax, so that users can verify how their file was interpreted.

// maxListed is the number of named tenants or keys that a summary lists.
const maxListed = 20

func amountWords(n float64, unit Unit) string {
	noun := unit.noun()
	if n == 1 && noun != "ms" {
		noun = strings.TrimSuffix(noun, "s")
	}
	return humanize.Commaf(n) + " " + noun
}

// rateWords formats a rate, multiplied by times, per the given period.
func rateWords(a Amount, period time.Duration, times int) string {
	period = max(period, time.Second)
	n := units(a.Rate) * period.Seconds()
	// Undo the rounding down to a millionth per second that parsing applied.
	if whole := math.Ceil(n); whole-n <= period.Seconds()/1e6 && period > time.Second {
		n = whole
	}
	per := map[time.Duration]string{time.Second: "a second", time.Minute: "a minute", time.Hour: "an hour", day: "a day"}[period]
	return amountWords(math.Round(n*float64(times)*1e6)/1e6, a.Unit) + " " + cmp.Or(per, "in "+period.String())
}

func (l Limit) words() string { return rateWords(l.Amount, l.Period, 1) }

func allowanceWords(list []Allowance) (words []string) {
	for _, a := range list {
		noun := strings.TrimLeft(amountWords(float64(min(a.Amount, 2)), a.Unit), "12")
		words = append(words, fmt.Sprintf("%s%s in each calendar %s", humanize.Comma(a.Amount), noun, a.Per))
	}
	return words
}

func (c *Cluster) calendarWords() string {
	return fmt.Sprintf("days begin at midnight (%s), months on the %s", c.TimeZone, humanize.Ordinal(c.FirstDay))
}

// budgetDetails describes the allowances and tenants of a budget.
func (c *Config) budgetDetails(i int) (lines []string) {
	b := &c.Budgets[i]
	if b.Adapt != nil {
		lines = append(lines, fmt.Sprintf("adapt: follows the origin, from %s down to %v of that", b.Limit.words(), b.Adapt.Min))
	}
	for _, words := range allowanceWords(b.Allowances) {
		lines = append(lines, "allowance: "+words)
	}
	for j, class := range b.Classes {
		t := class.Tenants
		if t == nil {
			continue
		}
		lines = append(lines, fmt.Sprintf("tenants of %s: %s", class.Name, c.tenantsWords(t)))
		for n, named := range t.Named[:min(len(t.Named), maxListed)] {
			name, _ := c.references.Written(fmt.Sprintf("budgets[%d].classes[%d].tenants.named[%d].name", i, j, n))
			lines = append(lines, fmt.Sprintf("  %q: %s", cmp.Or(name, named.Name), named.words()))
		}
		if more := len(t.Named) - maxListed; more > 0 {
			lines = append(lines, fmt.Sprintf("  and %d more", more))
		}
	}
	return lines
}

func (c *Config) tenantsWords(t *Tenants) string {
	var parts []string
	if t.Fair {
		parts = append(parts, "share by weight")
	}
	if t.Each.IsRate {
		parts = append(parts, "each gets at most "+rateWords(t.Each.Amount, t.Each.Period, 1)+" at each node"+c.eachOverAll(t.Each.Portion))
	} else if t.Each.Percent > 0 {
		parts = append(parts, fmt.Sprintf("each gets at most %v of the class", t.Each.Percent))
	}
	if t.Unnamed == Together {
		parts = append(parts, "all that are not named count as one")
	}
	return strings.Join(parts, "; ")
}

func (t *NamedTenant) words() string {
	parts := []string{fmt.Sprint("weight ", t.Weight)}
	switch {
	case t.Limit == nil:
	case t.Limit.Blocked():
		return "blocked"
	default:
		parts = append(parts, "at most "+t.Limit.words()+" over all nodes")
	}
	return strings.Join(append(parts, allowanceWords(t.Allowances)...), "; ")
}

// listenerDetails describes how a listener identifies tenants, and its additional charges.
func (c *Config) listenerDetails(l *Listener) (lines []string) {
	describe := func(prefix string, t *TenantSource, charges []Charge) {
		if t != nil && l.Auth == nil {
			lines = append(lines, prefix+"tenant: "+t.words())
		}
		for _, charge := range charges {
			lines = append(lines, prefix+"charge: "+charge.words(c.budget(charge.Budget).Limit.Unit))
		}
	}
	if l.Auth != nil {
		lines = append(lines, "tenant: the team whose key is in "+l.Auth.KeyFile+"; any other request gets 401")
		if l.Auth.Isolate {
			lines = append(lines, "isolation: a team reaches only inference and the objects that it has created with isolation on; while teams need older objects, write isolate: false")
		}
	} else if l.Tenant == nil && c.anyClass(func(t *Tenants) bool { return t.Fair }) {
		lines = append(lines, "tenant in fair classes: the client's address")
	}
	describe("", l.Tenant, l.Charges)
	lines = append(lines, l.clearanceDetails()...)
	own := func(prefix string, backends []Backend) {
		for i, b := range backends {
			name := fmt.Sprintf("%sbackend %d (%s)", prefix, i, b.Address())
			if b.Budget != "" {
				lines = append(lines, name+", budget: "+b.Budget)
			} else if prefix != "" && len(b.Charges) == 0 {
				lines = append(lines, name)
			}
			describe(name+", ", nil, b.Charges)
		}
	}
	own("", l.Backends)
	for i, r := range l.Rules {
		describe(fmt.Sprintf("rule %d, ", i), r.Tenant, r.Charges)
		own(fmt.Sprintf("rule %d, ", i), r.Backends)
	}
	return lines
}

func (t *TenantSource) words() string {
	if t.Clearance {
		return "the clearance, or else the client's address"
	}
	if t.Client {
		return "the client's address"
	}
	return "the header " + t.Header
}

func (c *Charge) words(unit Unit) string {
	s := fmt.Sprintf("%s to class %s of budget %s", amountWords(float64(c.effectiveCost()), unit), c.Class, c.Budget)
	switch r := c.Rule(); r.Estimate {
	case cost.ByBody:
		s += fmt.Sprintf(", plus 1 for every %d bytes of the body", c.BytesPerUnit)
	case cost.ByRecent:
		s += ", or the tenant's recent mean"
	case cost.ByModel:
		s = fmt.Sprintf("its prompt and expected output to class %s of budget %s", c.Class, c.Budget)
	default:
	}
	if c.Rule().Measure != cost.None {
		s += ", corrected by " + strings.Join(append([]string{string(c.Measure)}, c.Fields...), " ")
	}
	if c.Max > 0 {
		s += ", at most " + humanize.Comma(c.Max)
	}
	return s
}

func (e *Envoy) details() (lines []string) {
	for _, d := range e.Domains {
		const booked = "costs come afterwards, and are always booked"
		if d.Class != "" {
			lines = append(lines, fmt.Sprintf("domain %q, if no rule matches: class %s of budget %s", d.Name, d.Class, d.Budget))
		}
		if d.CostsAfterwards {
			lines = append(lines, fmt.Sprintf("domain %q: %s", d.Name, booked))
		}
		for i, r := range d.Rules {
			if r.CostsAfterwards && !d.CostsAfterwards {
				lines = append(lines, fmt.Sprintf("domain %q, rule %d: %s", d.Name, i, booked))
			}
			if r.Tenant != "" {
				lines = append(lines, fmt.Sprintf("domain %q, rule %d, tenant: the descriptor key %q", d.Name, i, r.Tenant))
			}
		}
	}
	return lines
}
