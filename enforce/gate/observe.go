package gate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/base/observe"
)

// Faults describes each backend address that is down or failing, apart from those that the routing
// table already shows as unusable.
func (g *Gate) Faults() []fault.Fault { return g.proxy.Faults() }

// Decisions implements [observe.Frontend].
func (g *Gate) Decisions(visit func(observe.Decision, int64)) {
	for _, class := range g.biller.Classes() {
		d := observe.Decision{Budget: class.Budget, Class: class.Name}
		visit(d, class.Decisions[cause.None].Load())
		class.Decisions.Refusals(func(why string, n int64) {
			d.Cause = why
			visit(d, n)
		})
	}
	visit(observe.Decision{Cause: "busy"}, g.proxy.Count(proxy.OverInFlight))
	visit(observe.Decision{Cause: "per_tenant"}, g.proxy.Count(proxy.TenantFull))
	visit(observe.Decision{Cause: "per_backend"}, g.proxy.Count(proxy.BackendsFull))
	visit(observe.Decision{Cause: "shed"}, g.proxy.Count(proxy.Overloaded))
}

// Rules implements [observe.Frontend].
func (g *Gate) Rules() observe.Rules {
	return observe.Rules{Counters: g.rules.matched.counters, Describe: func(i int) observe.Rule {
		switch rules := g.cfg.Rules; {
		case i < len(rules):
			return observe.Rule{Place: fmt.Sprintf("rules[%d]", i), Match: describeMatch(rules[i].Match), Class: rules[i].Target.Class}
		case i > 0:
			return observe.Rule{Place: "default", Match: "requests that match no rule", Class: g.cfg.Default.Class}
		}
		return observe.Rule{Match: "all requests"}
	}}
}

// describeMatch omits the values of headers, cookies and parameters, because a rule may compare them with a secret.
func describeMatch(m matchspec.Match) string {
	hidden := func(patterns map[string]string) map[string]string {
		patterns = maps.Clone(patterns)
		for name, pattern := range patterns {
			if pattern != "*" {
				patterns[name] = "…"
			}
		}
		return patterns
	}
	m.Headers, m.Cookies, m.Query = hidden(m.Headers), hidden(m.Cookies), hidden(m.Query)
	return m.String()
}

// ruleCounters counts the requests that each rule matches.
type ruleCounters struct {
	counters  []*observe.Counter // by rule; the last is for the requests that match none
	successor observe.Successor
}

func (r *ruleCounters) renew(rules []Rule) (next ruleCounters) {
	matches := make([]string, len(rules)+1)
	for i := range rules {
		matches[i] = matchName(rules[i].Match)
	}
	next.counters, next.successor = r.successor.Next(matches)
	return next
}

// count counts a request at its rules, apart from those at which it has been counted already.
func (r *ruleCounters) count(c *call, rules, counted []int) {
	for _, i := range rules {
		if !c.hypothetical && !slices.Contains(counted, i) {
			r.counters[i].Add()
		}
	}
}

// countUnmatched counts a request that no rule has matched in some form.
func (r *ruleCounters) countUnmatched(c *call) {
	if c.unmatched && !c.hypothetical {
		r.counters[len(r.counters)-1].Add()
	}
}
