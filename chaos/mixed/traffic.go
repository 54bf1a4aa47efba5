package mixed

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// traffic is the requests at one process. They come whether or not it is ready.
type traffic struct {
	light      bool           // one request of each tenant a beat; otherwise more than the whole limit
	admittedAt [budgets]int64 // of the last request of an unnamed tenant, and of the named one
	readyFrom  int64          // since when the process is ready and its loop runs; 0 for not now
}

//nolint:gochecknoglobals // read only
var requests = [budgets]enforce.Request{
	api:  {Cost: cost, Tenant: uint64(epoch.IDOf("other")), Name: "other"},
	acme: {Cost: cost, Tenant: uint64(epoch.IDOf("acme")), Name: "acme"},
}

// serve decides the requests of one beat.
func (p *process) serve() {
	if p.Up {
		n := 1
		if !p.traffic.light {
			n += int(limit * beat / int64(time.Second) / cost)
		}
		now, limiter, all := p.Reading(), p.Core.Budgets()[api].Limiter, p.Core.Budgets()
		for i := range n {
			for tenant := range all {
				if (tenant == api || i%2 == 0) && limiter.DecideRequest(now, requests[tenant]).OK {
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

// proxy is a data plane that decides by itself within its quotas. It outlives the process
// that assigned them, and never hears of a change.
type proxy struct {
	profile []enforce.Hold // as the present core knows it
	quotas  []held         // of all cores
}

// held is a quota, and the core and lineage that it came from.
type held struct {
	enforce.Hold
	incarnation uint64
	lineage     *lineageState
}

// quotaLasts is the time to live of a quota, with the time to reach the proxy.
func (w *world) quotaLasts() time.Duration { return w.plan.term * 3 / 4 }

// assignQuota gives the proxy half of what it may have.
func (p *process) assignQuota(now int64, limiter *enforce.Limiter) {
	h := enforce.Hold{Until: now + int64(p.w.quotaLasts())}
	if h.Rate = limiter.Carvable(now, 0, "proxy", h.Until) / 2; h.Rate == 0 {
		return
	}
	profile := slices.DeleteFunc(slices.Clone(p.proxy.profile), func(x enforce.Hold) bool { return x.Until <= now || x.Rate <= h.Rate })
	if profile = append(profile, h); limiter.Carve(now, 0, "proxy", profile) {
		p.proxy.profile = profile
		p.proxy.quotas = append(p.proxy.quotas, held{h, p.cores, p.lineage})
		p.w.checkSum()
	}
}

// quota returns the most that the proxy may spend of a lineage's budget. A quota replaces the
// earlier ones of the same core, but the proxy may still be using any of them.
func (m *machine) quota(of *lineageState) (sum allocator.Rate) {
	if len(m.proxy.quotas) == 0 {
		return 0
	}
	now := m.Reading()
	m.proxy.quotas = slices.DeleteFunc(m.proxy.quotas, func(h held) bool { return h.Until <= now })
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

// spendQuota has the proxy use its newest quota for a beat, and report that if it can.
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
		if limiter.Carvable(now, 0, "proxy", now+1) > 0 { // so the purse had them
			p.traffic.admittedAt[api] = m.w.Now
			p.charge(api, units)
			return
		}
	}
	m.w.spentByProxy += units
}
