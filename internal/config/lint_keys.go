package config

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// keyLimits lints key limits independently of frontends, so it also runs for changes to a running
// cluster.
func (d *linter) keyLimits() {
	d.keyEntries()
	d.stars()
	d.limitsTogether()
	for i := range d.c.KeyLimits {
		path, l := fmt.Sprintf("key_limits[%d]", i), &d.c.KeyLimits[i]
		p := l.policy()
		d.keyAmounts(path+".limit", p.Default, &p)
		d.keysFile(path, l, &p)
		for _, name := range slices.Sorted(maps.Keys(p.Plans)) {
			d.keyAmounts(yamlfile.Join(path+".plans.limits", name), p.Plans[name], &p)
			d.droppedAmounts(yamlfile.Join(path+".plans.limits", name), l.Plans.Limits[name].in(&p), &p)
		}
		for _, key := range slices.Sorted(maps.Keys(l.Keys)) {
			d.keyAmounts(yamlfile.Join(path+".keys", key), l.Keys[key].allowed(), &p)
			d.droppedAmounts(yamlfile.Join(path+".keys", key), l.Keys[key].in(&p), &p)
		}
		d.listSpellings(path+".match", l.Match, inLimit)
		for k, class := range l.Classes {
			d.listSpellings(fmt.Sprintf("%s.classes[%d].match", path, k), class.Match, inClass)
		}
		d.keySources(path+".per", l.Per)
		if p.Shadow {
			d.warnf(path+".shadow", "%s is in shadow mode: it refuses nothing", p.Name)
		}
		if p.Strict && !p.Shadow && d.c.Membership.WithoutMajority == Regroup {
			d.warnf(path+".strict", "does not hold with membership.without_majority: regroup. Nodes that have lost the majority go on without the others' counts, "+
				"so a key can get all of %s on each side of a partition; choose refuse, or witness in Kubernetes", p.Name)
		}
		if d.c.KeyLimits[i].saysConserved(true) && !p.Shadow && d.c.Membership.WithoutMajority == Regroup {
			d.warnf(path+".conserved", "does not hold with membership.without_majority: regroup. Nodes that have lost the majority form a cluster of their own, "+
				"so a key can get all of %s on each side of a partition; choose refuse, or witness in Kubernetes", p.Name)
		}
		if p.Strict && len(d.c.Nodes) == 2 {
			d.warnf(path+".strict", "needs a majority, so with two nodes %s refuses every key while one is down, also in a deploy; run three", p.Name)
		}
	}
}

// keyAmounts warns about an amount that never applies because another is tighter, and about a
// calendar day or month in a limit with sliding windows.
func (d *linter) keyAmounts(path string, allowed policy.Allowed, p *policy.Limit) {
	for i, a := range allowed.Amounts {
		if a.Calendar != "" && p.Sliding {
			d.warnf(path, "%s follows the calendar and does not slide; write 24h or 30d for a period that does", a.Format(p.Unit))
		}
		// A long window can renew in the middle of a short one, so up to twice the long window's
		// amount can be admitted within one short window. A short window's amount is therefore
		// useless only from twice that amount upwards.
		if j := slices.IndexFunc(allowed.Amounts, func(o policy.Amount) bool { return lengthOf(o) > lengthOf(a) && 2*o.Units <= a.Units }); j >= 0 && (i > 0 || !p.IsBucket()) {
			d.warnf(path, "%s is never reached: %s applies too", a.Format(p.Unit), allowed.Amounts[j].Format(p.Unit))
		}
	}
}

// lengthOf returns an amount's period, using nominal lengths for calendar days and months.
func lengthOf(a policy.Amount) time.Duration {
	switch a.Calendar {
	case calendar.Day:
		return day
	case calendar.Month:
		return 30 * day
	}
	return a.Period
}

// anyKeyAmount reports whether any amount of any key limit, plan or individual key satisfies is.
func (c *Config) anyKeyAmount(is func(policy.Amount) bool) bool {
	return slices.ContainsFunc(c.KeyPolicy(), func(l policy.Limit) bool {
		return slices.ContainsFunc(l.All(), func(a policy.Allowed) bool { return slices.ContainsFunc(a.Amounts, is) })
	})
}

// keyLimitsAtFrontends reports key limits that depend on something that this node's frontends cannot provide.
func (d *linter) keyLimitsAtFrontends() {
	if len(d.c.KeyLimits) == 0 {
		if !d.c.HasFrontendLimits() {
			d.unused("node", d.c.Node, "without key_limits", "key_table", "key_wait")
		}
		return
	}
	ways, limits := d.c.chargePaths(), d.c.KeyPolicy()
	d.keyLimitsWithQuotas(limits)
	for i, written := range d.c.KeyLimits {
		path := fmt.Sprintf("key_limits[%d]", i)
		p := limits[slices.IndexFunc(limits, func(l policy.Limit) bool { return l.Name == written.Name })]
		if p.OnlyCallers() {
			if d.c.standalone && d.c.LimitAPI == nil {
				d.faultIf(d.hasAllFrontends(), path, "limits nothing at this node: it has no per, and there is no limit_api through which programs could name it; fix: add one of the two")
			}
			continue
		}
		for j := range d.c.Envoy {
			d.unseenResponses(path, &p, "the calls to Envoy service "+d.c.Envoy[j].Name)
		}
		d.beyondBudget(path, &p)
		if !p.OnlyEnvoy() {
			d.atListeners(path, i, &p)
		}
		if d.c.standalone {
			d.missingSources(path, &p, ways)
		}
	}
}

func (d *linter) keyLimitsWithQuotas(limits []policy.Limit) {
	for i := range d.c.Envoy {
		if e := &d.c.Envoy[i]; e.Quota.Enabled {
			onlyFrontend := d.hasAllFrontends() && len(d.c.Listeners)+len(d.c.Envoy) == 1
			certain := slices.ContainsFunc(limits, func(p policy.Limit) bool { return !p.OnlyCallers() && (onlyFrontend || meetsEveryFrontend(&p)) })
			d.faultIf(certain, fmt.Sprintf("envoy[%d].quota", i), "key limits do not apply to Envoys that take quotas; fix: %s", e.WithoutQuotasFix())
		}
	}
}

// meetsEveryFrontend reports whether a limit selects no requests by its match. One that does may be meant for the
// traffic of another frontend.
func meetsEveryFrontend(p *policy.Limit) bool {
	return !p.OnlyEnvoy() && slices.ContainsFunc(p.Matches(), func(m policy.Match) bool {
		m.Except = nil
		return m.IsEmpty()
	})
}

func (d *linter) atListeners(path string, limit int, p *policy.Limit) {
	if j := slices.IndexFunc(d.c.Listeners, func(l Listener) bool { return l.NamesNoProxy() }); j >= 0 {
		d.optionalHeaders(limit, d.c.Listeners[j].Name)
	}
	for _, l := range d.c.Listeners {
		if l.Check.Enabled || l.Quota.Enabled {
			d.unseenResponses(path, p, "the checks and quotas of listener "+l.Name)
		}
	}
}

// missingSources reports a limit whose descriptor, tenant or cost no frontend provides.
func (d *linter) missingSources(path string, p *policy.Limit, ways []chargePath) {
	switch {
	case len(d.c.Envoy) > 0:
	case p.OnlyEnvoy():
		d.faultIf(d.hasAllFrontends(), path, "limits nothing at this node: it reads descriptors, and there is no Envoy service; fix: write a header in place of each descriptor, or add a service under envoy")
	case p.PlanBy.From == policy.Descriptor:
		d.warnf(path+".plans.descriptor", "has no effect at this node: there is no Envoy service")
	}
	if reads(p, policy.Tenant) && !slices.ContainsFunc(ways, func(w chargePath) bool { return w.source != "" }) {
		meetsRequests := len(d.c.Listeners)+len(d.c.Envoy) > 0 && meetsEveryFrontend(p)
		d.faultIf(meetsRequests || d.hasAllFrontends(), path+".per",
			"no frontend of this node identifies a tenant, so all requests are one key; fix: add tenant to a listener, or write the header here")
	}
	if p.CostOf != "" && p.CostOf != policy.Priced && !slices.ContainsFunc(ways, func(w chargePath) bool { return w.Budget == p.CostOf && !w.egress }) {
		d.faultIf(d.hasAllFrontends(), path, "counts nothing at this node: no request is charged to budget %s, and egress is no charge; fix: %s", p.CostOf, d.c.unchargedFix(p.CostOf))
	}
}

func reads(p *policy.Limit, from policy.From) bool {
	return slices.ContainsFunc(p.Per, func(s policy.Source) bool { return s.From == from })
}

// unseenResponses reports the settings that need a request's response, for a frontend that only
// decides requests for another proxy.
func (d *linter) unseenResponses(path string, p *policy.Limit, frontend string) {
	const fix = "send these requests through a listener with backends, let your program call limit_api, or give the limit a match that leaves them out"
	seesResponses := slices.ContainsFunc(d.c.Listeners, func(l Listener) bool { return len(l.Backends) > 0 })
	certain := meetsEveryFrontend(p) || d.hasAllFrontends() && !seesResponses
	if p.Concurrent > 0 {
		d.faultIf(certain, path+".concurrent", "is not enforced for %s, which do not show when a request ends; fix: %s", frontend, fix)
	}
	if len(p.CountStatus) > 0 {
		d.faultIf(certain, path+".count_status", "has no effect on %s, which show no response, so every request counts there; fix: %s", frontend, fix)
	}
}
