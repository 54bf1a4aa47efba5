package gate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/observe"
)

// front is embedded in Gate, under a name that is not exported.
type front = observe.Front

// observed implements [observe.Frontend].
type observed struct{ *Gate }

func (g observed) Faults() []fault.Fault { return g.proxy.Faults() }

func (g observed) SharedAddress() (forwarding.Finding, bool) { return g.sharedAddress() }

func (g observed) Decisions(visit func(observe.Decision, int64)) {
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

func (g observed) Rules() observe.Rules {
	return observe.Rules{Counters: g.rules.matched.counters, Describe: func(i int) observe.Rule {
		switch rules := g.cfg.Rules; {
		case i < len(rules):
			return observe.Rule{Place: fmt.Sprintf("rules[%d]", i), Match: rules[i].Match.describe(), Class: rules[i].Target.Class}
		case i > 0:
			return observe.Rule{Place: "default", Match: "requests that match no rule", Class: g.cfg.Default.Class}
		}
		return observe.Rule{Match: "all requests"}
	}}
}

// describe omits the values of headers, cookies and parameters, because a rule may compare them with a secret.
func (m Match) describe() string {
	hidden := func(patterns map[string]string) map[string]string {
		patterns = maps.Clone(patterns)
		for name, pattern := range patterns {
			if pattern != "*" {
				patterns[name] = "…"
			}
		}
		return patterns
	}
	spec := m.spec()
	spec.Headers, spec.Cookies, spec.Query = hidden(m.Headers), hidden(m.Cookies), hidden(m.Query)
	return spec.String()
}

// ruleCounters counts the requests that each rule matches.
type ruleCounters struct {
	counters  []*observe.Counter // by rule; the last is for the requests that match none
	successor observe.Successor
}

func (r *ruleCounters) renew(rules []Rule) (next ruleCounters) {
	matches := make([]string, len(rules)+1)
	for i := range rules {
		matches[i] = rules[i].Match.name()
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
