package gate

import (
	"errors"
	"fmt"
	"hash/maphash"
	"net/http"
	"sync/atomic"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/shed"
)

// Gate is the handler of one listener.
type Gate struct {
	cfg      Config
	limits   Limits // with defaults filled in
	retries  int
	deps     Deps
	seed     maphash.Seed
	rules    []rule
	fallback charge // for requests that no rule matches; to is nil without one
	targets  []*target
	pacers   []*pacer
	judged   []string               // canonical names of the fields that rules and tenants read
	added    http.Header            // to the gate's own answers, by canonical name
	costs    map[string]*costCounts // by budget
	shedder  *shed.Shedder          // nil without Config.Shed
	openRoom func()                 // nil without Config.Shed and Config.Concurrency
	pool     *pool                  // nil without backends
	style    answer.Style
	tally    *tally
	via      *via // the same in its successors
}

// counts are decisions by reason.
type counts [enforce.Reasons]atomic.Int64

// tally has the counters, which survive Renew.
type tally struct {
	unknown    atomic.Int64
	gone       atomic.Int64 // clients that left before their answer
	forged     atomic.Int64 // check requests that contradict themselves
	preflights atomic.Int64 // that passed uncharged
	// malformed are requests whose target or host cannot be judged.
	malformed atomic.Int64
	inFlight  atomic.Int64
	shed      atomic.Int64 // requests beyond Limits.InFlight
	retried   atomic.Int64 // attempts after the first
	loops     atomic.Int64 // requests that came back to this listener
	declined  atomic.Int64 // offers to upgrade that were not forwarded
	badBodies atomic.Int64 // bodies too large, too slow or malformed
	// Responses cut short, by cause.
	cutByClient, cutByBackend, cutByEgress, cutByIdle, cutByCharge atomic.Int64
	paced                                                          atomic.Int64 // waits for egress
	// Keyed by budget and class, and by backend. Only New and Renew use the maps.
	decisions map[[2]string]*counts
	failures  map[string]*atomic.Int64
	costs     map[string]*costCounts
	tariffs   map[string]*tariff

	crowd crowd
}

// entry returns the counter of key, making it on first use.
func entry[K comparable, C any](m map[K]*C, key K) *C {
	c := m[key]
	if c == nil {
		c = new(C)
		m[key] = c
	}
	return c
}

// target is one class of one budget, as this listener uses it.
type target struct {
	budget, class string
	limiter       *enforce.Limiter
	index         int
	answers       *answer.Class
	counts        *counts
}

// New compiles a configuration against the limiters. It returns every error.
func New(cfg Config, deps Deps) (*Gate, error) {
	return compileGate(cfg, deps, newVia(), &tally{
		decisions: map[[2]string]*counts{}, failures: map[string]*atomic.Int64{},
		costs: map[string]*costCounts{}, tariffs: map[string]*tariff{}, crowd: crowd{at: map[string]int{}},
	})
}

// Renew returns a gate for another configuration or other limiters, with the same counters.
// g finishes its requests; close it once it gets no new ones. Renew must not be called
// concurrently.
func (g *Gate) Renew(cfg Config, limits enforce.Limits) (*Gate, error) {
	deps := g.deps
	deps.Limits = limits
	return compileGate(cfg, deps, g.via, g.tally)
}

func compileGate(cfg Config, deps Deps, v *via, t *tally) (*Gate, error) {
	if cfg.Check.Path == "" {
		cfg.Check.Path = "/v1/check"
	}
	if cfg.Check.RefusalStatus == 0 {
		cfg.Check.RefusalStatus = http.StatusTooManyRequests
	}
	g := &Gate{cfg: cfg, limits: cfg.Limits.filled(), retries: cfg.Retry.more(), deps: deps, seed: maphash.MakeSeed(), tally: t, via: v}
	if g.deps.Hash == nil {
		g.deps.Hash = hashOf(g.seed)
	}
	for name, value := range cfg.AddHeaders {
		if g.added == nil {
			g.added = http.Header{}
		}
		g.added[http.CanonicalHeaderKey(name)] = []string{value}
	}
	g.costs, g.style = map[string]*costCounts{}, styleOf(&cfg)
	errs := []error{cfg.Validate()}
	for i, r := range cfg.Rules {
		c, err := g.charge(r.Target, r.Egress, r.Tenant)
		if err == nil {
			c, err = g.withCharges(c, r.Charges)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("rules[%d]: %w", i, err))
			continue
		}
		g.rules = append(g.rules, compile(r.Match, c))
		for name := range r.Match.Headers {
			g.judged = append(g.judged, http.CanonicalHeaderKey(name))
		}
		g.judged = append(g.judged, r.Tenant.trusted()...)
	}
	g.judged = append(g.judged, cfg.Tenant.trusted()...)
	if cfg.OnUnknown == UnknownDefault {
		c, err := g.charge(cfg.Default, Target{}, TenantSource{})
		if err == nil {
			c, err = g.withCharges(c, nil)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("default: %w", err))
		}
		g.fallback = c
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if len(cfg.Backends) > 0 {
		g.pool = newPool(g)
		g.limitCrowd()
	}
	return g, nil
}

// charge compiles a rule's target, egress and tenant, using the listener's as defaults. It
// returns the zero charge if either budget is missing.
func (g *Gate) charge(t, egress Target, tenant TenantSource) (charge, error) {
	to, err := g.target(t)
	if to == nil {
		return charge{}, err
	}
	if tenant == (TenantSource{}) {
		tenant = g.cfg.Tenant
	}
	c := charge{to: to, cost: max(t.Cost, 1), tenant: tenant.canonical()}
	if egress.Budget == "" {
		egress = g.cfg.Egress
	}
	if egress.Budget != "" {
		paced, err := g.target(egress)
		if paced == nil {
			return charge{}, err
		}
		c.egress = g.pacer(paced)
	}
	return c, nil
}

// target finds or makes the target of a budget and class; nil if it is missing.
func (g *Gate) target(t Target) (*target, error) {
	for _, have := range g.targets {
		if have.budget == t.Budget && have.class == t.Class {
			return have, nil
		}
	}
	lim, k, ok := g.deps.Limits.Limiter(t.Budget, t.Class)
	if !ok && g.deps.Missing != nil {
		g.deps.Missing(t)
		return nil, nil
	}
	if !ok || lim == nil {
		return nil, fmt.Errorf("no class %q in budget %q", t.Class, t.Budget)
	}
	nt := &target{
		budget: t.Budget, class: t.Class, limiter: lim, index: k,
		answers: g.style.NewClass(t.Budget, t.Class), counts: entry(g.tally.decisions, [2]string{t.Budget, t.Class}),
	}
	g.targets = append(g.targets, nt)
	return nt, nil
}

// Close drops idle backend connections.
func (g *Gate) Close() {
	if g.pool != nil {
		g.pool.close()
	}
}
