package audit

import (
	"fmt"
	"time"
)

// behavior describes how a client sends requests. The zero value is an honest client: one key, one
// node, a steady rate.
type behavior struct {
	// listed is set if the configuration names this client as a tenant, in a class that pools all
	// unnamed tenants into one. Honest tenants are always listed.
	listed   bool
	keys     int  // uses this many keys at random
	fresh    bool // takes a new key after each refusal
	edges    bool // sends only near the boundaries of time windows
	saves    bool // is nearly idle until the measurement begins
	urgent   bool // claims the highest priority and class that it can
	pads     bool // sends expensive requests
	repeats  int  // retries a refused request this many times, without backoff
	hops     bool // moves to the next node every few periods
	spreads  bool // spreads its requests over all nodes
	inflates int  // multiplies its request rate by this factor
	pauses   bool // has work for only half of the time
	pretends bool // sends useless requests during its pauses
}

type strategy struct {
	name     string
	honest   behavior
	abuses   []behavior
	remedies []remedy // in order of preference
}

// remedy is a configuration change that may remove the gain of a strategy.
type remedy struct {
	setting string
	apply   func(*auditPolicy)
}

// advice returns the text that recommends the remedy. p is the policy after the remedy was applied.
func (r remedy) advice(p auditPolicy) string {
	if r.setting == deepen.setting {
		return fmt.Sprintf("%s: %v", r.setting, p.budgetBurst)
	}
	return r.setting
}

var (
	fair     = remedy{"tenants.fair: true", func(p *auditPolicy) { p.fair = true }}
	identify = remedy{"tenant on every Envoy rule", func(p *auditPolicy) { p.anonymous = false }}
	nest     = remedy{"authenticated tenant with key", func(p *auditPolicy) {
		p.anonymous = false
		p.unidentified = false
		p.keyless = false
		p.inventsNames = false
		p.forgesNames = p.open
	}}
	trust = remedy{"trusted_peers", func(p *auditPolicy) {
		p.open = false
		p.forgesNames = false
		p.picksClass = noClass
	}}
	separate = remedy{"tenants.unnamed: separate", func(p *auditPolicy) { p.together, p.lists = false, false }}
	measure  = remedy{"charges.measure", func(p *auditPolicy) { p.unmeasuredCost = false }}
	penalize = remedy{"tenants.retry_budget: 200%", func(p *auditPolicy) { p.fair, p.retryBudget = true, 2_000_000 }}
	forget   = remedy{"tenants.credits: 0s", func(p *auditPolicy) { p.credits = 0 }}
	shorten  = remedy{"tenants.burst: 1s", func(p *auditPolicy) { p.burst = time.Second }}
	deepen   = remedy{"the budget's burst", func(p *auditPolicy) { p.budgetBurst = max(p.budgetBurst, p.deepBurst) }}
	unbound  = remedy{"fair tenants without tenants.each", func(p *auditPolicy) { p.fair, p.each = true, auditPolicy{}.each }}
	uncap    = remedy{"no cells", func(p *auditPolicy) { p.cells = false }}

	againstNames = []remedy{nest, trust, fair, separate}
	// The remedy deepen (a longer burst) is tried last, because it also lets larger spikes reach
	// the origin.
	againstFlood = []remedy{identify, fair, separate, penalize, deepen}
	againstTime  = []remedy{identify, fair, forget, shorten, separate}
)

var strategies = []strategy{
	{name: "many-keys", honest: behavior{listed: true}, abuses: []behavior{{listed: true, keys: 2}, {listed: true, keys: 10}}, remedies: againstNames},
	{name: "fresh-keys", abuses: []behavior{{fresh: true}}, remedies: againstNames},
	{name: "window-edges", abuses: []behavior{{edges: true}}, remedies: againstTime},
	{name: "saved-burst", abuses: []behavior{{saves: true}}, remedies: againstTime},
	{name: "false-priority", abuses: []behavior{{urgent: true}}, remedies: []remedy{trust, identify, fair}},
	{name: "padded-cost", abuses: []behavior{{pads: true}}, remedies: []remedy{measure, identify, fair}},
	{name: "impatient-repeats", abuses: []behavior{{repeats: 8}}, remedies: againstFlood},
	{name: "node-hopping", abuses: []behavior{{hops: true}, {spreads: true}}, remedies: []remedy{identify, fair, separate, unbound, uncap, deepen}},
	{name: "inflated-demand", abuses: []behavior{{inflates: 5}}, remedies: againstFlood},
	{
		name: "lying-over-time", honest: behavior{pauses: true}, abuses: []behavior{{pauses: true, pretends: true}},
		remedies: []remedy{identify, fair},
	},
}
