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

// keyLimitsAtFrontends warns if key limits depend on request attributes that this node's frontends
// cannot provide or trust.
func (d *linter) keyLimitsAtFrontends() {
	if len(d.c.KeyLimits) == 0 {
		if !d.c.HasFrontendLimits() {
			d.unused("node", d.c.Node, "without key_limits", "key_table", "key_wait")
		}
		return
	}
	for i := range d.c.Envoy {
		if d.c.Envoy[i].Quota.Enabled {
			d.warnf(fmt.Sprintf("envoy[%d].quota", i), "key limits do not apply to Envoys that take quotas; %s", d.c.Envoy[i].WithoutQuotasFix())
		}
	}
	ways, limits := d.c.chargePaths(), d.c.KeyPolicy()
	for i, written := range d.c.KeyLimits {
		path := fmt.Sprintf("key_limits[%d]", i)
		p := limits[slices.IndexFunc(limits, func(l policy.Limit) bool { return l.Name == written.Name })]
		if p.OnlyCallers() {
			if d.c.standalone && d.c.LimitAPI == nil {
				d.warnf(path, "limits nothing at this node: it has no per, and there is no limit_api through which programs could name it; add one of the two")
			}
			continue
		}
		for j := range d.c.Envoy {
			d.unseenResponses(path, &p, "the calls to Envoy service "+d.c.Envoy[j].Name)
		}
		d.beyondBudget(path, &p)
		forEnvoy := p.OnlyEnvoy()
		if j := slices.IndexFunc(d.c.Listeners, func(l Listener) bool { return l.trustsAnyPeer() }); j >= 0 && !forEnvoy {
			d.optionalHeaders(i, d.c.Listeners[j].Name)
		}
		switch {
		case len(d.c.Envoy) > 0 || !d.c.standalone:
		case forEnvoy:
			d.warnf(path, "limits nothing at this node: it reads descriptors, and there is no Envoy service")
		case p.PlanBy.From == policy.Descriptor:
			d.warnf(path+".plans.descriptor", "has no effect at this node: there is no Envoy service")
		}
		for j := range d.c.Listeners {
			if !forEnvoy {
				d.keyListener(path, &p, &d.c.Listeners[j])
			}
		}
		if reads(&p, policy.Tenant) && d.c.standalone && !slices.ContainsFunc(ways, func(w chargePath) bool { return w.source != "" }) {
			d.warnf(path+".per", "no frontend of this node identifies a tenant, so all requests are one key; add tenant to a listener, or write the header here")
		}
		if p.CostOf != "" && p.CostOf != policy.Priced && d.c.standalone && !slices.ContainsFunc(ways, func(w chargePath) bool { return w.Budget == p.CostOf && !w.egress }) {
			d.warnf(path, "counts nothing at this node: no request is charged to budget %s, and egress is no charge; %s", p.CostOf, d.c.chargingFix(p.CostOf))
		}
	}
}

func reads(p *policy.Limit, from policy.From) bool {
	return slices.ContainsFunc(p.Per, func(s policy.Source) bool { return s.From == from })
}

func (d *linter) keyListener(path string, p *policy.Limit, l *Listener) {
	open := l.trustsAnyPeer()
	if open && p.PlanBy.From == policy.Header {
		d.warnf(path+".plans.header", "any client of listener %s can choose its plan by sending %s; let your own proxy set that header, and name the proxy in trusted_peers", l.Name, p.PlanBy.Name)
	}
	original := reads(p, policy.Host) || reads(p, policy.Client) || reads(p, policy.Path) || reads(p, policy.Query)
	for i, class := range p.Classes {
		if open && slices.ContainsFunc(class.Matches, func(m policy.Match) bool { return len(m.Headers) > 0 }) {
			d.warnf(fmt.Sprintf("%s.classes[%d].match", path, i), "any client of listener %s can choose its class with a header; let your own proxy set it, and name the proxy in trusted_peers", l.Name)
		}
	}
	for _, m := range p.AllMatches() {
		original = original || len(m.Methods)+len(m.Query) > 0 || m.ReadsClient() || m.Path+m.Host != ""
	}
	if l.Check.Enabled || l.Quota.Enabled {
		d.unseenResponses(path, p, "the checks and quotas of listener "+l.Name)
	}
	if original && l.Check.Enabled && !l.Quota.Enabled && l.TrustedHops == 0 {
		d.warnf(path, "sees the checks of listener %s themselves, not the method, URL and address that a proxy asks about; set trusted_hops: 1", l.Name)
	}
}

// unseenResponses warns about the settings that need a request's response, for a frontend that only
// decides requests for another proxy.
func (d *linter) unseenResponses(path string, p *policy.Limit, frontend string) {
	const fix = "send these requests through a listener with backends, or let your program call limit_api"
	if p.Concurrent > 0 {
		d.warnf(path+".concurrent", "is not enforced for %s, which do not show when a request ends; %s", frontend, fix)
	}
	if len(p.CountStatus) > 0 {
		d.warnf(path+".count_status", "has no effect on %s, which show no response, so every request counts there; %s", frontend, fix)
	}
}
