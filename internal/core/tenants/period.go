package tenants

import (
	"maps"

	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// A call to a language model may take a third of a minute's tokens, so the rates of the last few seconds
// do not show who has had their share. For a bucket that holds a period, each node therefore also sums
// every tenant's service over about one period. Tenants with clearly less than the most-served one are
// behind, and their calls may wait for their turn (see package enforce).

// A tenant is behind if it lacks 1/behindParts of the service of the most-served one. Without the
// margin, one of two equal floods would always be behind.
const behindParts = 8

// periodService holds each tenant's service in the entire cluster, as a sum that decays over a period.
type periodService map[epoch.TenantID]float64

// fade lets the sums decay, and drops those below least.
func (s periodService) fade(keep, least float64) {
	for id := range s {
		s[id] *= keep
	}
	maps.DeleteFunc(s, func(_ epoch.TenantID, service float64) bool { return service < least })
}

// standings returns the function that describes a tenant. It refers to nothing that changes.
func (s periodService) standings(spare func(epoch.TenantID) (int64, bool)) func(tenant string) sharedbucket.Standing {
	most := 0.0
	for _, service := range s {
		most = max(most, service)
	}
	all := make(map[epoch.TenantID]sharedbucket.Standing, len(s))
	for id, service := range s {
		units, alone := spare(id)
		all[id] = sharedbucket.Standing{Behind: service < most-most/behindParts, Spare: units, Alone: alone}
	}
	newcomer := sharedbucket.Standing{Behind: most > 0}
	return func(tenant string) sharedbucket.Standing {
		if s, ok := all[epoch.IDOf(tenant)]; ok {
			return s
		}
		return newcomer
	}
}

// spares returns a function for the units by which a tenant's requests of the last window are below its
// weighted part of the limit, among the tenants that are active. A window has only a few calls, so a tenant
// at exactly its part would often seem to be above it. One that has received less than its part of the last
// period therefore gets a margin.
func (c *class) spares() func(epoch.TenantID) (spare int64, alone bool) {
	weights := 0.0
	for _, x := range c.known {
		weights += x.weight
	}
	return func(id epoch.TenantID) (int64, bool) {
		weight, others, requested := c.weightOf(id), weights, 0.0
		if x := c.known[id]; x != nil {
			others, requested = weights-weight, x.requested
			for _, r := range x.reports {
				requested += r.requested
			}
		}
		if others < weight/negligible { // its own requests have emptied the bucket
			return 0, others <= 0
		}
		share := units(c.budget.Doc.Spec.Budget) * weight / (weight + others)
		if c.service[id] < share*c.budget.Pace().Period.Seconds() {
			share += share / 2
		}
		return int64(max(share-requested, 0) * c.window), false
	}
}

// addService records the service that a tenant has received since the last update.
func (c *class) addService(id epoch.TenantID, service float64) {
	if _, known := c.service[id]; c.budget.Pace().Kind.HoldsPeriod() && (known || len(c.service) < maxKnown) {
		c.service[id] += service
	}
}

// publishService passes the tenants' standings to the limiter. elapsed is the time since the last call.
func (c *class) publishService(elapsed float64) {
	if len(c.service) == 0 {
		return
	}
	period := c.budget.Pace().Period.Seconds()
	c.service.fade(period/(period+elapsed), minRequestWeight*float64(c.budget.LargestCost()))
	c.budget.Limiter.Savings().SetStandings(c.index, c.service.standings(c.spares()))
}
