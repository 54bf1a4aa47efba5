package mixed

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/model/epoch"
)

// traffic is the request load at one process. Requests arrive whether or not the process is ready.
type traffic struct {
	light      bool           // if true, one request per tenant in each simulation step; otherwise more than the entire limit
	admittedAt [budgets]int64 // time of the last admission for an unnamed tenant, and for the named tenant
	readyFrom  int64          // since when the process has been ready with a running loop; 0 while it is not
}

//nolint:gochecknoglobals // read only
var requests = [budgets]enforce.Request{
	api:  {Cost: cost, Tenant: uint64(epoch.IDOf("other")), Name: "other"},
	acme: {Cost: cost, Tenant: uint64(epoch.IDOf("acme")), Name: "acme"},
}

// serve offers the requests of one simulation step to the process's limiter.
func (p *process) serve() {
	if p.Up {
		n := 1
		if !p.traffic.light {
			n += int(limit * beat / int64(time.Second) / cost)
		}
		now := p.Reading()
		limiter := p.Core.Budgets()[api].Limiter
		all := p.Core.Budgets()
		for i := range n {
			for tenant := range all {
				if (tenant == api || i%2 == 0) && limiter.DecideRequest(now, new(requests[tenant]), nil).OK {
					p.traffic.admittedAt[tenant] = p.w.Now
					p.charge(api, cost)
					if tenant == acme {
						p.w.effect.add(namedLimit, true)
						p.charge(acme, cost)
					}
				}
			}
		}
		if p.w.plan.quotas {
			p.assignQuota(now, limiter)
		}
	}
	p.checkReadiness()
}

// proxy models an external proxy, such as Envoy, that admits requests by itself within quotas
// (rates with an expiry) that its node assigns. It outlives the node's process, and never receives
// a revocation.
type proxy struct {
	profile []delegation.Quota // the quotas that the current core has recorded
	quotas  []assignedQuota    // the quotas assigned by all cores, including earlier ones
}

// assignedQuota is a quota of a proxy, with the node incarnation and the cluster lineage that
// assigned it.
type assignedQuota struct {
	delegation.Quota
	incarnation uint64
	lineage     *lineageState
}

// quotaLasts returns the time to live of a quota, including the time that it takes to reach the
// proxy.
func (w *world) quotaLasts() time.Duration { return w.plan.term * 3 / 4 }

// assignQuota gives the proxy a quota of half the rate that the node's limiter could delegate.
func (p *process) assignQuota(now int64, limiter *enforce.Limiter) {
	h := delegation.Quota{Until: now + int64(p.w.quotaLasts())}
	if h.Rate = limiter.Schedule().Delegable(now, 0, "proxy", h.Until) / 2; h.Rate == 0 {
		return
	}
	profile := slices.DeleteFunc(slices.Clone(p.proxy.profile), func(x delegation.Quota) bool { return x.Until <= now || x.Rate <= h.Rate })
	if profile = append(profile, h); limiter.Schedule().Delegate(now, 0, "proxy", profile) {
		p.proxy.profile = profile
		p.proxy.quotas = append(p.proxy.quotas, assignedQuota{h, p.cores, p.lineage})
		p.w.checkSum()
	}
}

// quota returns the maximum rate that the proxy may admit from the given lineage's budget. Of the
// unexpired quotas from one core it counts the largest, because the proxy may not have received the
// later ones yet. Quotas from different cores add up.
func (m *machine) quota(of *lineageState) (sum allocator.Rate) {
	if len(m.proxy.quotas) == 0 {
		return 0
	}
	now := m.Reading()
	m.proxy.quotas = slices.DeleteFunc(m.proxy.quotas, func(h assignedQuota) bool { return h.Until <= now })
	var most allocator.Rate
	for i, h := range m.proxy.quotas {
		if i > 0 && h.incarnation != m.proxy.quotas[i-1].incarnation {
			sum, most = sum+most, 0
		}
		if h.lineage == of {
			most = max(most, h.Rate)
		}
	}
	return sum + most
}

// spendQuota makes the proxy use its newest quota for one simulation step. The proxy reports the
// usage to its node if the process that assigned the quota is still running.
func (m *machine) spendQuota() {
	if len(m.proxy.quotas) == 0 {
		return
	}
	h, p := m.proxy.quotas[len(m.proxy.quotas)-1], m.process
	if m.quota(h.lineage) == 0 {
		return
	}
	m.w.effect.add(quota, true)
	units := int64(h.Rate/allocator.Unit) * beat / int64(time.Second)
	if p != nil && p.Runs() && p.stopping == nil && h.incarnation == m.cores {
		now, limiter := p.Reading(), p.Core.Budgets()[api].Limiter
		limiter.Report(0, units, 0)
		if limiter.Schedule().Delegable(now, 0, "proxy", now+1) > 0 { // the node's local allowance balance covered the units
			p.traffic.admittedAt[api] = m.w.Now
			p.charge(api, units)
			return
		}
	}
	m.w.spentByProxy += units
}
