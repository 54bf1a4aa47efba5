package audit

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	tenants  = 5 // the attacker and four honest tenants
	maxNodes = 5
	maxKeys  = 1 << 15 // caps the tenant table; a larger one would only use more memory

	// The audit measures time in periods. A period is one second, or the time that the class needs
	// to admit requestsPerPeriod requests if that is longer.
	requestsPerPeriod = 100
	maxPeriodSeconds  = 3600
	measuredPeriods   = 40
	// Requests are batched so that one burst of the class needs at most about this many decisions.
	burstRequests = 500
)

// auditPolicy holds the configuration settings that a remedy can change.
type auditPolicy struct {
	fair, together bool
	lists          bool // tenants.unnamed is together (one shared allowance), and the class also names some tenants
	cells          bool
	each           config.TenantBound
	retryBudget    config.Percent
	burst, credits time.Duration
	budgetBurst    time.Duration // the budget's burst as stored in the config epoch
	deepBurst      time.Duration // a budgetBurst large enough for every node to enforce fairness between tenants

	anonymous      bool // an Envoy rule names no tenant
	unidentified   bool // a listener has no tenant setting, so its clients count as separate tenants only if the class is fair
	inventsNames   bool // a client becomes a new tenant by changing its key or address
	keyless        bool // a frontend does not distinguish the clients of one tenant
	open           bool // a listener trusts the headers of any peer
	forgesNames    bool // any peer can set the tenant's header
	picksClass     int  // index of a higher class that any peer can select with a header, or noClass
	unmeasuredCost bool // requests differ in cost, and the cost is not measured
}

// classAudit holds the state of the audit of one class.
type classAudit struct {
	cfg       *config.Config
	budget    *config.Budget
	class     int
	seed      uint64
	nodes     []config.Node
	frontends frontends
	policy    auditPolicy
	keys      int
	capacity  float64   // maximum total throughput of the tenants, in units/s
	period    float64   // the audit's unit of time, in seconds; see requestsPerPeriod
	batch     int64     // number of real requests that one simulated decision represents
	results   *sync.Map // cache: maps each round to a func() (served, error)
}

func newClassAudit(cfg *config.Config, budget, class int, seed uint64) *classAudit {
	b := &cfg.Budgets[budget]
	g := &classAudit{cfg: cfg, budget: b, class: class, seed: seed, nodes: cfg.Roster(), keys: maxKeys, results: &sync.Map{}}
	if cfg.Nodes.Auto() {
		g.nodes = []config.Node{{Name: "a", Weight: 1}, {Name: "b", Weight: 1}, {Name: "c", Weight: 1}}
	}
	g.nodes = g.nodes[:min(len(g.nodes), maxNodes)]
	if t := b.Classes[class].Tenants; t != nil {
		g.keys = min(t.Keys, maxKeys)
		g.policy = auditPolicy{fair: t.Fair, together: t.Unnamed == config.Together, each: t.Each, retryBudget: t.RetryBudget, burst: t.Burst, credits: t.Credits}
		g.policy.lists = g.policy.together && len(t.Named) > 0
	}
	g.policy.picksClass = noClass
	g.policy.budgetBurst = b.BurstInEpoch()
	g.policy.cells = len(b.Cells) > 0
	g.readFrontends()
	deep := float64(bucket.DeepRequests*g.frontends.bucketCost*int64(len(g.nodes))) / units(b.Limit.Rate)
	g.policy.deepBurst = time.Duration(min(math.Ceil(deep), maxPeriodSeconds)) * time.Second
	return g.sizedFor(g.policy)
}

// sizedFor returns a copy of g whose traffic is scaled to overload the class under policy p.
func (g *classAudit) sizedFor(p auditPolicy) *classAudit {
	g, b := new(*g), g.budget
	g.capacity = units(b.Limit.Rate)
	if c := g.document(round{policy: p}).Spec.Classes[g.class]; c.Borrow != allocator.Unlimited && c.Reservation > 0 {
		g.capacity = min(g.capacity, units(c.Reservation)*(1+float64(c.Borrow)/float64(allocator.Whole)))
	}
	if each := p.each; each.IsRate {
		g.capacity = min(g.capacity, units(each.Amount.Rate)*float64(tenants*len(g.nodes)))
	} else if each.Percent > 0 {
		g.capacity *= min(1, tenants*float64(each.Percent)/float64(allocator.Whole))
	}
	requests := g.capacity / float64(g.frontends.cheapest)
	g.period = max(1, requestsPerPeriod/requests)
	g.batch = max(1, int64(requests*min(1, max(0.1, g.burst(p).Seconds()))/burstRequests))
	return g
}

// burst returns the budget's burst under a policy.
func (g *classAudit) burst(p auditPolicy) time.Duration {
	return max(g.budget.BurstInForce(), p.budgetBurst)
}

func units(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

func tenantName(i int) string { return fmt.Sprintf("tenant-%d", i) }

// cost returns the cost of one batch of honest requests.
func (g *classAudit) cost() int64 { return g.batch * g.frontends.cheapest }

func (g *classAudit) periods(n float64) time.Duration { return time.Duration(n * g.period * 1e9) }

func (g *classAudit) tick() time.Duration {
	if g.period == 1 {
		return g.cfg.Gossip.Tick
	}
	return min(max(g.cfg.Gossip.Tick, g.periods(0.05).Truncate(100*time.Millisecond)), 5*time.Second)
}

// document returns the audited budget with the settings of simulation run r applied, restricted to
// the simulated nodes.
func (g *classAudit) document(r round) epoch.Budget {
	b, p := *g.budget, r.policy
	b.Classes = slices.Clone(b.Classes)
	b.Cells = slices.DeleteFunc(slices.Clone(b.Cells), func(c config.Cell) bool {
		return !p.cells || !slices.ContainsFunc(g.nodes, func(n config.Node) bool { return n.Name == c.Node })
	})
	for k := range b.Classes {
		if k != p.picksClass {
			b.Classes[k].Tenants = nil // the other classes get no traffic and need no tenant tables
		}
	}
	if p.fair || p.each != (config.TenantBound{}) {
		t := &config.Tenants{Fair: p.fair, Each: p.each, RetryBudget: p.retryBudget, Burst: p.burst, Credits: p.credits, Keys: g.keys}
		if p.together {
			t.Unnamed = config.Together
		}
		for i := range tenants {
			if p.lists && (i > 0 || r.attacker.listed) {
				t.Named = append(t.Named, config.NamedTenant{Name: tenantName(i), Weight: 1})
			}
		}
		b.Classes[g.class].Tenants = t
	}
	cfg := config.Config{Nodes: g.nodes, Budgets: []config.Budget{b}}
	return epoch.Budget{
		Name: b.Name, Unit: string(b.Limit.Unit), Burst: p.budgetBurst, Revocable: b.Revocable,
		Spec: cfg.Specs()[0], Tenants: b.EpochTenants(),
	}
}

// start starts a simulated cluster and runs it until the nodes' start-up quarantine is over.
func (g *classAudit) start(r round) *engine.World {
	s := engine.DefaultSetup(g.seed, 1, engine.Matrix(len(g.nodes), func(int, int) int64 { return int64(30 * time.Millisecond) }))
	s.Classes = len(g.budget.Classes)
	s.RequestInterval = time.Hour
	s.MaxCost = g.batch * g.frontends.bucketCost
	s.Tick = g.tick()
	s.GapMin = g.tick() / 5
	s.Term = max(g.cfg.Gossip.Term, 4*g.tick())
	if s.Tick != g.cfg.Gossip.Tick {
		s.TimerMin = s.Tick / 5 // otherwise the simulated nodes would spend nearly all CPU time polling unchanged demand meters
	}
	for i, n := range g.nodes {
		s.Weights[i] = n.Weight
	}
	s.Amend = func(d *epoch.Document) { d.Budgets[0] = g.document(r) }
	sizes := g.cfg.Sizes()
	for name, size := range sizes { // copy only the period, the typical cost and the mode; the engine sets the largest cost from MaxCost
		sizes[name] = epoch.Size{Period: size.Period, Typical: size.Typical * g.batch, Mode: size.Mode}
	}
	w := engine.New(s)
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = sizes.Raised(c.File.Sizes) }
	}
	w.Start()
	w.Run(time.Duration(s.LeaseWait()))
	return w
}

func (g *classAudit) notes() (notes []string) {
	note := func(applies bool, format string, args ...any) {
		if applies {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	note(g.cfg.Nodes.Auto() || len(g.nodes) < len(g.cfg.Nodes), "The audit runs %d nodes.", len(g.nodes))
	note(g.batch > 1, "One decision stands for %d requests.", g.batch)
	note(g.tick() != g.cfg.Gossip.Tick, "The limit is slow, so nodes report every %v.", g.tick())
	note(g.budget.Shadow, "The budget is in shadow mode; the audit enforces it.")
	note(g.frontends.count == 0 && !g.frontends.envoyDefault, "No rule leads here; the audit assumes that each key is a tenant.")
	note(g.frontends.envoyDefault, "Requests that match no Envoy rule are one tenant, with no fairness among them.")
	p := g.policy
	note(p.together && !p.lists, "No tenant is named, so unnamed: together makes all clients one tenant.")
	note(!p.inventsNames && !p.forgesNames, "The audit assumes that your proxy authenticates clients and sets their tenant.")
	return notes
}
