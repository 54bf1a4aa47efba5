package config

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/shed"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

const (
	maxQueue      = 1000
	minShedMemory = 64 << 20
)

// isJSONPath uses no regexp, because one for letters of any script compiles to a large table.
func isJSONPath(path string) bool {
	const maxPathKeys, maxLetters = 16, 64
	keys := strings.SplitN(path, ".", maxPathKeys+1)
	return len(keys) <= maxPathKeys && !slices.ContainsFunc(keys, func(key string) bool {
		return utf8.RuneCountInString(key) > maxLetters || !isJSONKey(key)
	})
}

func isJSONKey(key string) bool {
	for i, r := range key {
		mayStart, mayFollow := unicode.IsLetter(r) || r == '_' || r == '@', '0' <= r && r <= '9' || r == '-'
		if !mayStart && (i == 0 || !mayFollow) {
			return false
		}
	}
	return key != ""
}

// Rule returns the charge's rule for estimating and measuring a request's cost.
func (c *Charge) Rule() cost.Rule {
	return cost.Rule{
		Cost: c.effectiveCost(), Max: c.effectiveMax(), Unreported: c.Unreported, BytesPerUnit: c.BytesPerUnit, Fields: c.Fields,
		Estimate: c.estimate(),
		Measure:  enumValue[cost.Measure](c.Measure),
	}
}

func (c *Charge) estimate() cost.Estimate {
	if c.Estimate == "" && c.usesSharedBucket() {
		return cost.ByModel
	}
	return enumValue[cost.Estimate](c.Estimate)
}

func (c *Charge) asksUsage() bool {
	if c.AskUsage == nil {
		return c.usesSharedBucket()
	}
	return *c.AskUsage
}

func gateCharges(list []Charge) (out []gate.Charge) {
	for _, c := range list {
		out = append(out, gate.Charge{Budget: c.Budget, Class: c.Class, Rule: c.Rule(), Timeout: c.Timeout, AskUsage: c.asksUsage()})
	}
	return out
}

func (c *Concurrency) bounds() proxy.Concurrency {
	if c == nil {
		return proxy.Concurrency{}
	}
	return proxy.Concurrency(*c)
}

func (s *Shed) load() shed.Load {
	if s == nil {
		return shed.Load{}
	}
	return shed.Load{Delay: s.Delay, Memory: int64(s.Memory), InFlight: int64(s.InFlight)}
}

func checkTypicalCosts(r *yamlfile.Report, budgets []Budget) {
	for i, b := range budgets {
		between(r, fmt.Sprintf("budgets[%d].typical_cost", i), b.TypicalCost, 0, maxCost, "write what one call costs, such as 2000")
	}
}

func (k frontendChecker) costs(path string, l *Listener) {
	k.charges(path+".charges", l, l.Charges)
	for i, r := range l.Rules {
		at := fmt.Sprintf("%s.rules[%d].charges", path, i)
		k.charges(at, l, r.Charges)
		if k.Given(at) && len(r.Charges) == 0 && len(l.Charges) > 0 {
			k.Fault(at, "is empty, so the listener's would apply", fmt.Sprintf("to pay only the rule's class, write [{budget: %s, class: %s, cost: %d}]", r.Budget, r.Class, r.Cost))
		}
	}
}

func (k frontendChecker) charges(path string, l *Listener, list []Charge) {
	for i := range list {
		at, c := fmt.Sprintf("%s[%d]", path, i), &list[i]
		c.Class = k.c.classOrOnly(c.Budget, c.Class)
		k.target(at, c.Budget, c.Class)
		if slices.ContainsFunc(list[:i], func(o Charge) bool { return o.Budget == c.Budget && o.Class == c.Class }) {
			k.Fault(at, fmt.Sprintf("charges %s a second time", c.Budget), "keep one of the two")
		}
		if r := c.Rule(); r.Varies() && len(l.Backends) == 0 {
			k.Fault(at, "needs bodies and answers, which a listener without backends never sees", "add backends, or remove estimate and measure")
		}
		if !k.Bad(at + ".measure") {
			k.chargeAmounts(at, c)
			k.chargeMeasure(at, c)
		}
	}
}

func (k frontendChecker) chargeAmounts(path string, c *Charge) {
	if !k.Given(path+".cost") && !c.countsTokens() {
		c.Cost = 1
	}
	switch r := c.Rule(); {
	case r.Measure != cost.None && !c.countsTokens() && !k.Given(path+".cost"):
		k.Fault(path+".cost", "is missing", "write what a typical request costs, such as 2000")
	case k.Given(path+".cost") && (c.Cost < 1 || c.Cost > maxCost):
		k.Fault(path+".cost", fmt.Sprintf("%d is not between 1 and 1,000,000,000", c.Cost), "write a whole number from 1")
	case !r.Varies() && (c.Max != 0 || c.Unreported != 0):
		k.Fault(path+".measure", "is missing, so every request would pay the same", "say where the answer shows the cost, such as llm-tokens, or remove max and unreported")
	case !r.Varies():
	case r.Max == 0:
		k.Fault(path+".max", "is missing", "write the most that one request can cost, such as the model's context size")
	case r.Max < r.Cost || r.Max > enforce.MaxCost:
		k.Fault(path+".max", fmt.Sprintf("%d is not between the cost, %d, and 10^12", r.Max, r.Cost), "write the most that one request can cost")
	case c.Unreported < 0 || c.Unreported > r.Max:
		k.Fault(path+".unreported", fmt.Sprintf("%d is not between 0 and the max, %d", c.Unreported, r.Max), "write what an answer pays if it hides its cost")
	}
	if c.BytesPerUnit < 1 {
		k.Fault(path+".bytes_per_unit", fmt.Sprintf("%d is below 1", c.BytesPerUnit), "write 4 for tokens, or 1 for bytes")
	}
	if c.Timeout != 0 && c.Timeout < minStall {
		k.Fault(path+".timeout", fmt.Sprintf("%v is below %v", c.Timeout, minStall), "write 1h, or 0s for no limit")
	}
}

func (k frontendChecker) chargeMeasure(path string, c *Charge) {
	r := c.Rule()
	switch b := k.c.budget(c.Budget); {
	case r.Measure.NeedsFields() && len(c.Fields) == 0:
		k.Fault(path+".fields", "is missing", "write [X-Cost] for a header, or [usage.total_tokens] for JSON")
	case !r.Measure.NeedsFields() && len(c.Fields) > 0:
		k.Fault(path+".fields", fmt.Sprintf("is not read by the measure %s", c.Measure), "write measure: header or measure: json")
	case r.Estimate == cost.ByRecent && r.Measure == cost.None:
		k.Fault(path+".estimate", "has nothing to learn from", "add a measure")
	case r.Estimate == cost.ByModel && !r.Measure.CountsTokens():
		k.Fault(path+".estimate", "counts the tokens of a language model", "write measure: llm-tokens")
	case c.asksUsage() && !r.Measure.ReadsBody():
		k.Fault(path+".ask_usage", fmt.Sprintf("has no use with the measure %s", c.Measure), "write measure: llm-tokens")
	case r.Measure == cost.Time && b != nil && b.Limit.Unit.noun() != "ms":
		k.Fault(path+".measure", fmt.Sprintf("counts milliseconds, but %s is in %s", b.Name, b.Limit.Unit.noun()), "write its limit like 8000 ms/s")
	}
	for i, field := range c.Fields {
		at := fmt.Sprintf("%s.fields[%d]", path, i)
		switch {
		case r.Measure == cost.Header && !httpguts.ValidHeaderFieldName(field):
			k.Fault(at, fmt.Sprintf("%q is not a header name", field), "write a name such as X-Cost")
		case r.Measure == cost.JSON && !isJSONPath(field):
			k.Fault(at, fmt.Sprintf("%q is not a path of keys", field), "join the keys with dots, without $ or indexes: usage.total_tokens")
		}
	}
}

// concurrencyAndShed validates a listener's concurrency and shed sections.
func (k frontendChecker) concurrencyAndShed(path string, l *Listener) {
	const noBackends = "applies to forwarded requests, and this listener has no backends"
	switch c, at := l.Concurrency, path+".concurrency"; {
	case c == nil:
	case min(c.PerTenant, c.PerBackend) < 0 || max(c.PerTenant, c.PerBackend) > maxCount:
		k.Fault(at, "has a limit that is not between 0 and 1,000,000,000", "write 0 for no limit")
	case c.PerTenant+c.PerBackend > 0 && len(l.Backends) == 0:
		k.Fault(at, noBackends, "remove it")
	case c.PerTenant > 0 && len(l.tenantSources()) == 0 && l.Auth == nil:
		k.Fault(at+".per_tenant", "is set, but the listener identifies no tenants", "add tenant: {client: true}, or a header that clients cannot choose")
	case c.Queue < 0 || c.Queue > maxQueue:
		k.Fault(at+".queue", fmt.Sprintf("%d is not between 0 and %d", c.Queue, maxQueue), "write 0 for no queue")
	case c.Queue > 0 && c.PerTenant+c.PerBackend == 0:
		k.Fault(at+".queue", "has nothing to wait for", "add per_tenant or per_backend")
	case c.QueueTimeout < time.Millisecond || c.QueueTimeout > time.Minute:
		k.Fault(at+".queue_timeout", fmt.Sprintf("%v is not between 1ms and 1m", c.QueueTimeout), "write 1s")
	}
	switch s, at := l.Shed, path+".shed"; {
	case s == nil || *s == Shed{}:
	case len(l.Backends) == 0:
		k.Fault(at, noBackends, "remove it")
	case s.Delay != 0 && s.Delay < time.Millisecond:
		k.Fault(at+".delay", fmt.Sprintf("%v is below 1ms", s.Delay), "write 2ms, or 0s for no limit")
	case s.Memory != 0 && s.Memory < minShedMemory:
		k.Fault(at+".memory", fmt.Sprintf("%v is below 64MiB, which a node may use without any load", s.Memory), "write about 80% of what the process may use")
	case s.InFlight < 0:
		k.Fault(at+".in_flight", fmt.Sprintf("%d is negative", s.InFlight), "write 0 for no limit")
	}
}
