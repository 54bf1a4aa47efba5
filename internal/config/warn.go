package config

import (
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/model/epoch"
)

// manyNodes is the cluster size up to which all-to-all gossip is cheap.
const manyNodes = 100

// warn records warnings about settings that are valid but risky or surprising.
func (k *checker) warn() {
	c := k.c
	warnf := func(format string, args ...any) { c.warnings = append(c.warnings, fmt.Sprintf(format, args...)) }
	c.warnings = append(c.warnings, k.Warnings()...)
	if c.standalone && c.Node.Name == "" {
		warnf("node.name is not set: give it by --node or SUBAK_NODE when running")
	}
	for i := range c.Gossip.Keys {
		k.noteSecret(fmt.Sprintf("gossip.keys[%d]", i), "a gossip key")
	}
	if c.Cluster.State == New && !strings.HasPrefix(k.Place("cluster.state").File, "flag ") {
		warnf("cluster.state is new: remove it; listed nodes form a cluster without it, and other first starts take --bootstrap once")
	}
	c.warnEdge(warnf)
	if len(c.Nodes) > manyNodes {
		warnf("%d nodes: above 100, gossip becomes costly, because each node sends its row to all others each tick; a cluster is made for at most about 300 nodes", len(c.Nodes))
	}
	c.warnSize(warnf)
	if c.standalone && len(c.Listeners)+len(c.Envoy) == 0 && c.LimitAPI == nil {
		warnf("there are no listeners and no Envoy services: this node decides nothing and lends all it has")
	}
	sizes := c.Sizes()
	for i := range c.Budgets {
		c.warnBudget(&c.Budgets[i], sizes[c.Budgets[i].Name], warnf)
	}
	roster := c.Roster()
	for i := range c.Budgets {
		if len(c.Budgets[i].Cells) == 0 {
			continue // only caps leave capacity unused, and building an allocator is expensive
		}
		spec := c.Budgets[i].spec(roster)
		if b := c.Budgets[i].summary(&spec); b.Unused > 0 {
			warnf("budget %s: its caps leave %g%s unused whatever the demand", b.Name, b.Unused, b.Unit)
		}
	}
	c.warnings = append(c.warnings, c.missingFiles()...)
	for i := range c.Listeners {
		c.warnListener(&c.Listeners[i], warnf)
		c.warnSteering(&c.Listeners[i], warnf)
	}
	for i := range c.Envoy {
		c.warnEnvoy(&c.Envoy[i], warnf)
	}
}

// WithoutQuotasFix tells how to have the node decide each request of Envoy. Both filters together would
// charge a request twice.
func (e *Envoy) WithoutQuotasFix() string {
	fields := "quota"
	if !e.RLS {
		fields = "quota and rls"
	}
	return "remove " + fields + ", and replace Envoy's quota filter with the rate limit filter that subak snippet envoy then prints"
}

func (c *Config) warnEnvoy(e *Envoy, warnf func(string, ...any)) {
	if e.OnUnknown == Allow && len(c.KeyLimits) == 0 && e.RateLimit == nil {
		warnf("Envoy service %s lets descriptors that no rule matches pass without limit (on_unknown: allow)", e.Name)
	}
	if e.Shadow {
		warnf("Envoy service %s is in shadow mode: nothing is refused there", e.Name)
	}
}

func (c *Config) warnListener(l *Listener, warnf func(string, ...any)) {
	c.warnGateway(l, warnf)
	if l.OnUnknown == Allow && len(c.KeyLimits) == 0 && !l.hasCharges() { // see linter.skippedCharges
		warnf("listener %s lets requests that match no rule pass without limit (on_unknown: allow)", l.Name)
	}
	for i, r := range l.Rules {
		if r.Cost > 1 {
			if b := c.budget(r.Budget); b != nil && r.Cost > unitsIn(b.Limit.Rate, b.BurstInForce()) {
				warnf("listener %s, rule %d: cost %d is more than limit * burst of budget %s; every bucket must fit one such request, so that much more may pass at once", l.Name, i, r.Cost, b.Name)
			}
		}
	}
	if c.misreadsChecks(l) {
		warnf("listener %s: with trusted_hops 0, %s; set trusted_hops: 1", l.Name, seesOnlyChecks)
	}
}

// tenantSources lists how the listener and its rules identify tenants.
func (l *Listener) tenantSources() (all []*TenantSource) {
	if l.Tenant != nil {
		all = append(all, l.Tenant)
	}
	for i := range l.Rules {
		if t := l.Rules[i].Tenant; t != nil {
			all = append(all, t)
		}
	}
	return all
}

func (c *Config) warnBudget(b *Budget, size epoch.Size, warnf func(string, ...any)) {
	if b.Shadow {
		warnf("budget %s is in shadow mode: nothing is refused and the origin is not protected", b.Name)
	}
	if b.Mode == PoolFirst && len(b.Classes) > 1 {
		warnf("budget %s: with mode pool-first, the classes after %s are not guaranteed their reserves: while a higher class is overloaded, they keep only each node's own part; remove the mode to guarantee them", b.Name, b.Classes[0].Name)
	}
	if size.SharedBucket {
		return
	}
	mean := Amount{b.Limit.Rate / allocator.Rate(len(c.Nodes)), b.Limit.Unit}
	if len(c.Nodes) > 1 && b.Limit.Unit == Requests && unitsIn(mean.Rate, c.Gossip.Tick) < 1 {
		if b.Burst == 0 {
			warnf("budget %s: %v over %d nodes is %v each; while nodes refuse requests, each may save up %d of them, which can be more than its burst; write a burst to rule that out", b.Name, b.Limit, len(c.Nodes), mean, bucket.DeepRequests)
			return
		}
		warnf("budget %s: %v over %d nodes is %v each, under one request per tick of %v; busy nodes work on loans, and each bucket may admit one request more than its share", b.Name, b.Limit, len(c.Nodes), mean, c.Gossip.Tick)
	}
}

// unitsIn returns the whole units that rate yields in d.
func unitsIn(rate allocator.Rate, d time.Duration) int64 {
	n := new(big.Int).Mul(big.NewInt(int64(rate)), big.NewInt(int64(d)))
	return n.Div(n, big.NewInt(int64(allocator.Unit)*int64(time.Second))).Int64()
}
