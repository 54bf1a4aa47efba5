package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This file refuses limits in a unit such as bytes, in which nothing says what a request costs. Such a limit
// counts each request as one unit, and so seems to hold while it limits nothing.

// MeasuredUnit returns "bytes", "tokens" or "ms" if a rate or a key limit's amount is in one of these units, of
// which no request costs just one. Otherwise it returns "".
func MeasuredUnit(amount string) string {
	if rate, err := ParseAmount(amount); err == nil {
		return measuredUnit(rate.Unit.noun())
	}
	var a KeyAmount
	if a.UnmarshalText([]byte(amount)) != nil {
		return ""
	}
	return measuredUnit(a.Unit)
}

func measuredUnit(noun string) string {
	switch {
	case noun == "bytes", noun == "ms":
		return noun
	case strings.HasSuffix(noun, "tokens"):
		return "tokens"
	}
	return ""
}

// MeasuringFix says how a listener charges a class what each request costs in a unit.
func MeasuringFix(to Target, noun string) string {
	const bounds = "; cost is that of a typical request, and max is the most that one may cost"
	in := func(measure string) string {
		return fmt.Sprintf("write charges: [{%s, measure: %s}] in a listener with backends", to.fields(), measure)
	}
	switch measuredUnit(noun) {
	case "bytes":
		return in("bytes, cost: 10000, max: 1000000000") + bounds + ". That slows no download: for bandwidth, use egress and tenants.each"
	case "ms":
		return in("time, cost: 100, max: 60000") + bounds
	case "tokens":
		return in("llm-tokens")
	}
	return in("header, fields: [X-Cost], cost: 1, max: 1000") + ", if the origin states the cost in that header" + bounds
}

// fields returns the target as a file has it, without the braces.
func (t Target) fields() string {
	if t.Class == "" {
		return "budget: " + t.Budget
	}
	return "budget: " + t.Budget + ", class: " + t.Class
}

// shortest leaves out the class of a budget that has no other.
func (c *Config) shortest(t Target) Target {
	if t.Class == c.classOrOnly(t.Budget, "") {
		t.Class = ""
	}
	return t
}

// lowestClass returns the target that grants requests least if an operator pastes it.
func (c *Config) lowestClass(b *Budget) Target {
	if len(b.Classes) == 0 { // the budget has a fault
		return Target{Budget: b.Name}
	}
	return c.shortest(Target{b.Name, b.Classes[len(b.Classes)-1].Name})
}

func (d *linter) unmeasuredUnits() {
	if !d.c.standalone { // a Go program states its costs
		return
	}
	byBudget := map[string][]chargePath{}
	for _, w := range d.c.chargePaths() {
		byBudget[w.Budget] = append(byBudget[w.Budget], w)
	}
	countedByKey := map[string]bool{}
	for _, l := range d.c.KeyPolicy() {
		countedByKey[l.CostOf] = true
	}
	for i := range d.c.Budgets {
		b := &d.c.Budgets[i]
		noun, ways := b.Limit.Unit.noun(), byBudget[b.Name]
		if countedByKey[b.Name] { // a key limit does not see the bytes of egress
			ways = slices.DeleteFunc(ways, func(w chargePath) bool { return w.egress })
		}
		countsRequests := b.Limit.Unit == Requests || meansRequests(noun, nil)
		if countsRequests || len(ways) == 0 || slices.ContainsFunc(ways, func(w chargePath) bool { return w.statesCost }) {
			continue
		}
		fix := MeasuringFix(d.c.lowestClass(b), noun)
		switch {
		case noun == "bytes" && !countedByKey[b.Name]:
			fix = fmt.Sprintf("to slow responses down to this rate, write egress: {%s} in a listener with backends", d.c.lowestClass(b).fields())
		case measuredUnit(noun) == "":
			fix += "; or give the rules a cost; or, to count requests, write " + withoutNoun(cmp.Or(b.Limit.Written, b.Limit.String()), noun)
		}
		if otherReading := ambiguousRateWarning(b.Limit.Written, asAllowance); otherReading != "" { // an error hides the warning
			fix += ". Also, " + otherReading
		}
		certain := measuredUnit(noun) != "" // a request may well send one of 10 emails/s
		d.faultIf(certain, fmt.Sprintf("budgets[%d].limit", i), "is in %s, but nothing measures them, so each request costs 1; fix: %s", noun, fix)
	}
}

// withoutNoun turns "2k emails/min" into "2k/min".
func withoutNoun(rate, noun string) string { return strings.Replace(rate, " "+noun, "", 1) }

// chargingFix says how to charge requests to a budget that none pays yet.
func (c *Config) chargingFix(budget string) string {
	if b := c.budget(budget); b != nil && b.Limit.Unit != Requests {
		return MeasuringFix(c.lowestClass(b), b.Limit.Unit.noun())
	}
	return "add it to a listener's charges"
}

// unchargedFix is chargingFix, unless a listener has the charge already and lets all requests skip it.
func (c *Config) unchargedFix(budget string) string {
	for i := range c.Listeners {
		if l := &c.Listeners[i]; l.OnUnknown == Allow && slices.ContainsFunc(l.Charges, func(x Charge) bool { return x.Budget == budget }) {
			return fmt.Sprintf("on_unknown: allow skips the charges of listener %s, so replace it with %s", l.Name, c.defaultFor(l))
		}
	}
	return c.chargingFix(budget)
}

// missingBudgetFix is for a key limit in a unit that no budget has.
func missingBudgetFix(p *policy.Limit) string {
	const name = "cost"
	high := "1G " + p.Unit + "/s"
	if p.Unit == "bytes" {
		high = "1GB/s"
	}
	fix := fmt.Sprintf("add {name: %s, limit: %s} to budgets, as a cap for all keys together, and %s", name, high, MeasuringFix(Target{Budget: name}, p.Unit))
	if measuredUnit(p.Unit) == "" {
		fix += fmt.Sprintf("; or, to count requests, write %v", p.Default)
	}
	return fix
}

// tokenChargeFix says how to measure the tokens that prices need.
func (c *Config) tokenChargeFix() string {
	if i := slices.IndexFunc(c.Budgets, func(b Budget) bool { return b.Limit.Unit.noun() == "tokens" }); i >= 0 {
		return c.chargingFix(c.Budgets[i].Name)
	}
	return "add {name: tokens, limit: 1G tokens/s} to budgets, and " + MeasuringFix(Target{Budget: "tokens"}, "tokens")
}
