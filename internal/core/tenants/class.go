package tenants

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	fairness "github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A class tracks the maxLocal heaviest tenants of this node, and at most maxKnown tenants including
// those reported by peers.
const (
	maxLocal = 4096
	maxKnown = 4 * maxLocal
)

// class is the state of one fair class.
type class struct {
	name     string
	budget   *share.Budget
	index    int
	fair     *fairness.Fair
	limits   map[string]*share.Budget // the budgets that limit named tenants, by tenant name
	rules    map[string]fairness.Rule
	window   float64                    // averaging time of the rates, in seconds
	weights  map[epoch.TenantID]float64 // weights of the tenants named in the configuration
	credits  credits
	self     ledger.NodeID
	crowding crowding
	service  periodService
	unused   bool // isUnused at the last Tick

	known              map[epoch.TenantID]*tenant
	local              []*tenant // tenants with requests at this node, heaviest first
	rest               tenant    // aggregate of the tenants that the limiter did not track individually
	readAt, balancedAt int64
	curves             map[ledger.NodeID]reportedCurve
}

type reportedCurve struct {
	curve share.Curve
	until int64
}

// rates are in units per second.
type rates struct{ requested, used, refused float64 }

// detail holds the per-node attributes that are zero for most tenants.
type detail struct {
	surcharge float64 // each unit counts as 1+surcharge units, because the tenant uses a larger fraction of another budget
	silent    bool    // the tenant has stopped sending to the node
}

// counted returns how much a rate counts against the tenant's fair share. It adds a surcharge if
// the tenant uses a larger fraction of some other budget than of this one.
func (d detail) counted(rate float64) float64 { return rate * (1 + d.surcharge) }

type tenant struct {
	id   epoch.TenantID
	name string // empty until the tenant has sent a request to this node
	rates
	detail
	presence
	balance
	blocked  float64 // the part of refused that was refused only by other budgets
	dominant float64 // used, plus the surcharge for the tenant's heavier use of other budgets
	weight   float64 // as configured
	requests float64 // count of recent requests, decaying like the rates; 0 unless the tenant is in class.local
	sentAt   int64
	reports  []report
}

// report is a tenant's rates at a peer.
type report struct {
	from  ledger.NodeID
	until int64
	rates
	detail
}

func newClass(name string, now int64) *class {
	return &class{name: name, readAt: now, balancedAt: now, service: periodService{}, known: map[epoch.TenantID]*tenant{}, curves: map[ledger.NodeID]reportedCurve{}}
}

func (c *class) bind(b *share.Budget, k int, all []*share.Budget) {
	c.budget = b
	c.index = k
	c.fair = b.Limiter.Tenants(k).Fair()
	c.rules = nil
	c.window = min(max(windowRequests*float64(b.LargestCost())/units(b.Doc.Spec.Budget), minWindow.Seconds()), maxWindow.Seconds())
	c.limits = map[string]*share.Budget{}
	for _, o := range all {
		if of := o.Doc.Tenant; of != nil && of.Budget == b.Name && slices.Contains(of.Classes, c.name) {
			c.limits[of.Name] = o
		}
	}
	fair := b.Doc.TenantsOf(c.name).Fair
	c.credits.configure(fair.Credits)
	c.weights = map[epoch.TenantID]float64{}
	for _, named := range fair.Named {
		c.weights[epoch.IDOf(named.Name)] = float64(named.Weight) / float64(fairness.UnitWeight)
	}
	for id, x := range c.known {
		x.weight = c.weightOf(id)
	}
}

func (c *class) weightOf(id epoch.TenantID) float64 { return cmp.Or(c.weights[id], 1) }

func units(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

// level returns the fair share of a tenant of weight 1, in units per second, or 0 if the class is
// not overloaded.
func (c *class) level() float64 { return units(c.budget.Divisions[c.index].Level) }

// isUnused reports whether no node has tenants in the class, so that its weights and curves cannot
// have changed since the last tick.
func (c *class) isUnused() bool {
	return len(c.known) == 0 && len(c.curves) == 0 && c.crowding == nil && c.rest.requests == 0 && c.budget.Asleep()
}

// collect adds the limiter's new counts to the rates.
func (c *class) collect(now int64, record Recorder) {
	elapsed := time.Duration(now - c.readAt).Seconds()
	span := c.window + elapsed
	c.readAt = now
	c.rest.fade(c.window / span)
	for _, x := range c.local {
		x.wait(elapsed, x.requests/c.window)
		x.fade(c.window / span)
	}
	for _, u := range c.fair.Collect() {
		x := &c.rest
		if !u.Rest {
			x = c.arrive(u.Name)
		}
		x.add(u, span)
		x.resume(c.budget.Pace().Burst.Seconds(), x.silent)
		if record != nil {
			record(c.budget.Name, c.name, x.id, u)
		}
	}
	level := c.level()
	for _, x := range c.local {
		if x.stopped() && !x.silent {
			x.left += x.counted(x.requested)
		}
		x.silent = x.stopped()
		if level > 0 {
			x.requested = min(x.requested, maxDemandParts*max(x.effectiveWeight()*level/x.counted(1), minPartRequests*float64(c.budget.LargestCost())/span))
		}
	}
	for name, limit := range c.limits {
		if x := c.known[epoch.IDOf(name)]; x != nil {
			x.requested = min(x.requested, units(limit.Limiter.Schedule().Share(now, nil)))
			if limit.Allowance().Spent(now) {
				x.requested = 0
			}
		}
	}
}

func (x *tenant) fade(keep float64) {
	x.rates, x.requests = rates{x.requested * keep, x.used * keep, x.refused * keep}, x.requests*keep
	x.blocked, x.dominant = x.blocked*keep, x.dominant*keep
}

// add adds counts to rates that are averaged over span seconds.
func (x *tenant) add(u fairness.Use, span float64) {
	x.requests += float64(max(u.Requests+u.Refusals, 1))
	x.used = max(0, x.used+float64(u.Used)/span)
	x.refused += float64(u.Refused) / span
	x.blocked += float64(u.Blocked) / span
	x.requested = max(0, x.requested+float64(max(u.Used+u.Refused, u.Demand))/span)
	x.dominant = max(0, x.dominant+(float64(u.Used)+units(allocator.Rate(u.Surcharge)))/span)
	if x.used > 0 {
		x.surcharge = min(max(x.dominant/x.used-1, 0), surchargeMax)
	}
}

func (c *class) arrive(name string) *tenant {
	x := c.tenant(epoch.IDOf(name))
	if x.requests == 0 {
		x.name = name
		c.local = append(c.local, x)
	}
	return x
}

func (c *class) tenant(id epoch.TenantID) *tenant {
	x := c.known[id]
	if x == nil {
		x = &tenant{id: id, weight: c.weightOf(id), balance: balance{credit: c.credits.restore(id)}}
		c.known[id] = x
	}
	return x
}

// expire sorts the local tenants by traffic, and evicts those that are inactive or beyond maxLocal.
func (c *class) expire(now int64) {
	slices.SortFunc(c.local, func(a, b *tenant) int {
		return cmp.Or(cmp.Compare(b.used+b.refused, a.used+a.refused), cmp.Compare(a.id, b.id))
	})
	for i, x := range c.local {
		if i >= maxLocal {
			c.rest.requested, c.rest.requests = c.rest.requested+x.requested, c.rest.requests+x.requests
		}
		if i >= maxLocal || x.requests < minRequestWeight {
			x.fade(0)
			x.detail, x.presence = detail{}, presence{}
		}
	}
	c.local = slices.DeleteFunc(c.local, func(x *tenant) bool { return x.requests == 0 })
	if c.rest.requests < minRequestWeight {
		c.rest = tenant{}
	}
	maps.DeleteFunc(c.known, func(_ epoch.TenantID, x *tenant) bool {
		x.reports = slices.DeleteFunc(x.reports, func(r report) bool { return now >= r.until })
		gone := x.requests == 0 && len(x.reports) == 0
		if gone {
			c.credits.save(x.id, x.credit)
		}
		return gone
	})
	c.credits.trim(c.weights)
	maps.DeleteFunc(c.curves, func(_ ledger.NodeID, h reportedCurve) bool { return now >= h.until })
}
