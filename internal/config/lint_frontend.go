package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/base/matchspec"
)

func (d *linter) listeners() {
	for i := range d.c.Listeners {
		path, l := fmt.Sprintf("listeners[%d]", i), &d.c.Listeners[i]
		if len(l.Backends) == 0 {
			const why = "on a listener without backends, which only answers checks"
			d.unused(path, l, why, "response_timeout", "rewrite_host", "retry", "egress")
			d.unused(path+".limits", l.Limits, why, "in_flight", "stream_idle")
		} else if len(l.Backends) == 1 {
			d.unused(path+".backends[0]", l.Backends[0], "on the only backend", "weight")
		}
		if !l.Check.Enabled {
			d.unused(path+".check", l.Check, "until check.enabled is true", "path", "admitted_headers")
			d.unused(path+".check", l.Check, "until check.enabled is true, and then only on another proxy's checks: Subak's own proxy always refuses with 429", "refusal_status")
		}
		d.frontend(path, l.TLS, l.OnUnknown)
		d.withoutBudgets(path, l)
		d.overriddenClientHeader(path, l)
		d.checkWaits(path, l)
		d.floodLimits(path+".limits", l)
		if c := l.Concurrency; c != nil && c.Queue == 0 {
			d.unused(path+".concurrency", c, "without a queue", "queue_timeout")
		}
		d.charges(path, l.Charges)
		for at, b := range l.eachBackend(path) {
			d.charges(at, b.Charges)
		}
		d.skippedCharges(path, l)
		d.rules(path, l)
	}
}

// skippedCharges warns if requests that match no rule do not pay what the listener charges.
func (d *linter) skippedCharges(path string, l *Listener) {
	switch {
	case l.OnUnknown == Allow && l.hasCharges():
		d.warnf(path+".on_unknown", "is allow, so requests that match no rule escape the listener's charges and egress, and the limits that count them; "+
			"replace it with %s, or move those settings into the rules that should pay", d.c.defaultFor(l))
	case l.OnUnknown == Deny && every(l.Rules, func(r ClassRule) bool { return r.Allow || len(r.Charges) > 0 }):
		d.unused(path, l, "while every rule has its own, and nothing goes to a default", "charges")
	}
}

// withoutBudgets lints a listener in a file that has only key limits.
func (d *linter) withoutBudgets(path string, l *Listener) {
	if len(d.c.Budgets) > 0 {
		return
	}
	d.unused(path, l, "without budgets: key limits treat a repeat like any other request", "retry_by")
	if l.OnUnknown == Deny && every(l.Rules, func(r ClassRule) bool { return r.Allow }) {
		d.faultf(path+".on_unknown", "is deny, and the rules only exempt, so no key limit ever applies: all other requests get 403; fix: write allow")
	}
}

// frontend lints the settings common to listeners and Envoy services.
func (d *linter) frontend(path string, tls TLS, unknown OnUnknown) {
	if tls.Files() == nil {
		d.unused(path+".tls", tls, "without cert_file: TLS is off", "min_version")
	}
	if unknown != ToDefault && d.Given(path+".default") {
		d.warnf(path+".default", "has no effect with on_unknown: %s", unknown)
	}
}

func (d *linter) charges(path string, list []Charge) {
	for i, c := range list {
		at, r := fmt.Sprintf("%s.charges[%d]", path, i), c.Rule()
		if r.Measure == cost.None {
			d.unused(at, c, "without a measure; response_timeout bounds the wait for any answer", "timeout", "unreported")
		}
		if r.Estimate != cost.ByBody && !r.Measure.ReadsBody() {
			d.unused(at, c, "without estimate: body or a measure that reads text", "bytes_per_unit")
		}
	}
}

// maxComparedRules limits how many earlier rules each rule is compared with, because the work is
// quadratic.
const maxComparedRules = 200

func ruleSettings() []string {
	return []string{"budget", "class", "cost", "tenant", "charges", "wait", "backends", "egress"}
}

func (d *linter) rules(path string, l *Listener) {
	written := writtenPaths{}
	for i := range l.Rules {
		written.add(&l.Rules[i].Match)
	}
	for i, r := range l.Rules {
		at := rulePath(path, i)
		d.charges(at, r.Charges)
		if len(l.Backends) == 0 {
			d.unused(at, r, "on a listener without backends, which only answers checks", "egress")
		}
		own := r.Match.Spec()
		if j := slices.IndexFunc(l.Rules[:min(i, maxComparedRules)], func(o ClassRule) bool { return o.covers(&own) }); j >= 0 {
			d.faultf(at, "never decides: rules[%d] comes first and matches all its requests; fix: put the narrower rule first", j)
		} else {
			d.partlyHidden(path, l, i)
		}
		d.spellings(at+".match", r.Match, r.use(), written)
		if given := func(field string) bool { return d.Given(at + "." + field) }; given("allow") && !r.Allow && !slices.ContainsFunc(ruleSettings(), given) {
			d.faultf(at+".allow", "is false, which refuses nothing; fix: to refuse these requests, replace the rule with a key limit that has this match, per: {client: true} and limit: blocked")
		}
		if r.Allow {
			d.forgeableExemption(at+".match", &r.Match)
		}
		if !r.Allow && r.Budget == "" && len(d.c.KeyLimits) == 0 && len(withBackendCharges(l.Charges, l.backendsOf(&r))) == 0 {
			d.warnf(at, "has no budget, and there are no key limits, so nothing limits its requests")
		}
	}
}

func every[T any](list []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(list, func(x T) bool { return !holds(x) })
}

func (d *linter) envoys() {
	for i := range d.c.Envoy {
		path, e := fmt.Sprintf("envoy[%d]", i), &d.c.Envoy[i]
		d.frontend(path, e.TLS, e.OnUnknown)
		if !e.Quota.Enabled {
			d.unused(path+".quota", e.Quota, "until quota.enabled is true", "ttl")
		}
		if e.RateLimit != nil && e.Quota.Enabled {
			d.faultf(path+".ratelimit", "does not apply to Envoys that take quotas; fix: %s", e.WithoutQuotasFix())
		}
		if !e.RLS {
			d.unused(path, e, "with rls: false, because Envoy then decides and answers by itself", "client_key", "headers", "retry_jitter", "metadata")
		}
		for j, domain := range e.Domains {
			if !e.RLS && (domain.CostsAfterwards || slices.ContainsFunc(domain.Rules, func(r DescriptorRule) bool { return r.CostsAfterwards })) {
				d.faultf(fmt.Sprintf("%s.domains[%d]", path, j), "books no costs with rls: false, because quotas count only requests; fix: to count costs, %s; otherwise remove costs_afterwards", e.WithoutQuotasFix())
			}
			d.descriptorSpellings(fmt.Sprintf("%s.domains[%d]", path, j), domain.Rules)
			for k, r := range domain.Rules {
				if first := slices.IndexFunc(domain.Rules[:min(k, maxComparedRules)], func(o DescriptorRule) bool { return matchspec.AllPatternsCover(o.Match, r.Match) }); first >= 0 {
					d.faultf(fmt.Sprintf("%s.domains[%d].rules[%d]", path, j, k), "never decides: rules[%d] comes first and matches all its descriptors; fix: put the narrower rule first", first)
				}
			}
		}
	}
}
