package gate

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/queue"
)

// Gate is the handler of one listener.
type Gate struct {
	cfg       Config
	deps      Deps
	bodyStall time.Duration // 0 means no limit
	added     http.Header   // headers added to the gate's own responses, by canonical name
	style     answer.Style

	trust       match.Trust
	rules       match.Rules
	charges     [][]charging.Charge   // indexed by rule
	fallback    []charging.Charge     // for requests that no rule matches; nil without a default
	backendSets []charging.BackendSet // indexed by rule; the last entry is for the default
	keys        *keycheck.Checker
	tenant      charging.TenantSource // the listener's setting

	readsMethods   bool // some rule matches by method
	tenantByClient bool // the listener or some rule identifies tenants by client address
	proxies        proxyWatch

	models *modelcall.Listener // nil for a plain listener

	// Renew derives the following fields from those of the previous gate.
	biller   *charging.Biller
	proxy    *proxy.Proxy
	counters *counters
}

// counters holds the gate's request counts other than the per-class decisions. It survives Renew.
type counters struct {
	unknown      atomic.Int64
	forged       atomic.Int64 // check requests that contradict themselves
	preflights   atomic.Int64 // CORS preflights that passed uncharged
	malformed    atomic.Int64 // requests with an invalid target or host
	waits        waitCounters
	unauthorized atomic.Int64 // requests without a valid team key
}

// New compiles a configuration against the limiters. It returns every error.
func New(cfg Config, deps Deps) (*Gate, error) {
	if deps.Room == nil {
		deps.Room = new(queue.Queue)
	}
	empty := &Gate{
		deps: deps, counters: &counters{}, biller: charging.New(deps.Now, deps.Hash),
		proxy: proxy.New(proxy.Deps{Now: deps.Now, Transport: deps.Transport, Resolver: deps.Resolver, Slots: deps.Slots, Classifier: modelcall.Classifier{}}),
	}
	return empty.Renew(cfg, deps.Limits)
}

// Renew returns a gate for a new configuration or new limiters. The new gate inherits g's counters,
// cost estimates, concurrency slots and load shedding level, and the health and idle connections of
// the backends that remain.
//
// Requests in flight finish on g. Close g once no new requests are routed to it. To abandon the
// change, close the new gate instead; it has no side effects before its first request. Renew must
// not be called concurrently.
func (g *Gate) Renew(cfg Config, limits enforce.Limits) (*Gate, error) {
	cfg.Check.Path = cmp.Or(cfg.Check.Path, "/v1/check")
	cfg.Check.RefusalStatus = cmp.Or(cfg.Check.RefusalStatus, http.StatusTooManyRequests)
	next := &Gate{
		cfg: cfg, deps: g.deps, bodyStall: cfg.Limits.withDefaults().BodyStall, added: http.Header{}, style: cfg.style(),
		trust: match.Trust{Hops: cfg.TrustedHops, Auto: cfg.AutoHops, Peers: cfg.TrustedPeers}, counters: g.counters,
	}
	next.deps.Limits = limits
	next.keys, next.tenant = keycheck.New(g.deps.Keys, next.style), cfg.Tenant.canonical()
	next.readsMethods = slices.ContainsFunc(cfg.Rules, func(r Rule) bool { return len(r.Match.Methods) > 0 })
	next.tenantByClient = cfg.Tenant.Client || slices.ContainsFunc(cfg.Rules, func(r Rule) bool { return r.Tenant.Client })
	for name, value := range cfg.AddHeaders {
		next.added.Set(name, value)
	}
	log := logOf(g.deps.Log, cfg.Name)
	next.biller = g.biller.Renew(charging.Config{
		Style: next.style, ByAddress: cfg.RetryBy == RetryByAddress, ByRequest: cfg.RetryBy == RetryByRequest, Log: log,
	})
	if err := errors.Join(cfg.Validate(), next.compileRules(), next.compileBackendSets()); err != nil {
		return nil, err
	}
	next.proxy = g.proxy.Renew(cfg.proxy(), log)
	attachProxies(next.backendSets, cfg.Rules, next.proxy)
	next.models = next.newModels(log)
	return next, nil
}

// Close drops the idle connections to backends, except those shared with another open gate through
// Renew.
func (g *Gate) Close() { g.proxy.Close() }

func logOf(log *slog.Logger, listener string) *slog.Logger {
	return cmp.Or(log, slog.New(slog.DiscardHandler)).With("listener", listener)
}

func (g *Gate) compileRules() error {
	var errs []error
	for i, r := range g.cfg.Rules {
		charges, err := g.chargesOf(r)
		if err != nil {
			errs = append(errs, fmt.Errorf("rules[%d]: %w", i, err))
		}
		g.rules, g.charges = append(g.rules, match.Compile(match.Pattern(r.Match))), append(g.charges, charges)
	}
	if g.cfg.OnUnknown == UnknownDefault {
		var err error
		if g.fallback, err = g.chargesOf(Rule{Target: g.cfg.Default}); err != nil {
			errs = append(errs, fmt.Errorf("default: %w", err))
		}
	}
	for i, charges := range g.charges {
		allow := g.cfg.Rules[i].Allow
		g.rules[i].Void = charges == nil && !allow
		g.rules[i].Cheap = allow || len(charges) > 0 && len(g.fallback) > 0 && charges[0].Cost < g.fallback[0].Cost
	}
	return errors.Join(errs...)
}

// chargesOf returns all charges for a rule's requests, with the listener's settings as defaults. It
// returns nil if the requests are free, or if one of the budgets is missing.
func (g *Gate) chargesOf(r Rule) ([]charging.Charge, error) {
	if r.Allow {
		return nil, nil
	}
	if r.Charges == nil {
		r.Charges = g.cfg.Charges
	}
	if r.Target.Budget == "" && !haveBudgets(g.cfg.backendsOf(&r)) {
		_, err := g.class(r.Target)
		return nil, err
	}
	charges, err := g.compileCharges(r.Target, r.Charges, cmp.Or(r.Tenant, g.cfg.Tenant))
	if r.Egress.Budget == "" {
		r.Egress = g.cfg.Egress
	}
	if len(charges) > 0 && r.Egress.Budget != "" {
		if charges[0].Egress, err = g.class(r.Egress); charges[0].Egress == nil {
			return nil, err
		}
	}
	return charges, err
}

// compileCharges returns the charge for target, unless target is zero, followed by the charges for
// others. It returns nil only if one of the budgets is missing.
func (g *Gate) compileCharges(target Target, others []Charge, tenant TenantSource) ([]charging.Charge, error) {
	first := charging.Charge{Cost: max(target.Cost, 1), Tenant: tenant.canonical()}
	if target.Budget != "" {
		var err error
		if first.To, err = g.class(target); first.To == nil {
			return nil, err
		}
	}
	more := []charging.Charge{}
	for i, c := range others {
		to, err := g.class(Target{Budget: c.Budget, Class: c.Class})
		if err := errors.Join(err, c.Validate()); err != nil {
			return nil, fmt.Errorf("charges[%d]: %w", i, err)
		}
		switch units, tariff := max(c.Cost, 1), g.biller.VariableCost(charging.Terms(c)); to {
		case nil:
			return nil, nil
		case first.To:
			first.Cost, first.Variable = units, tariff
		default:
			more = append(more, charging.Charge{To: to, Cost: units, Variable: tariff, Tenant: first.Tenant})
		}
	}
	if first.To == nil {
		return more, nil
	}
	return charging.Merge([]charging.Charge{first}, more), nil
}

// class returns the class of a target, or nil if it is missing.
func (g *Gate) class(t Target) (*charging.Class, error) {
	limiter, index, ok := g.deps.Limits.Limiter(t.Budget, t.Class)
	if !ok && g.deps.Missing != nil {
		g.deps.Missing(t)
		return nil, nil
	}
	if !ok || limiter == nil {
		return nil, fmt.Errorf("no class %q in budget %q", t.Class, t.Budget)
	}
	return g.biller.Class(t.Budget, t.Class, limiter, index), nil
}

func (t TenantSource) canonical() charging.TenantSource {
	t.Header, t.Key, t.Priority = http.CanonicalHeaderKey(t.Header), http.CanonicalHeaderKey(t.Key), http.CanonicalHeaderKey(t.Priority)
	return charging.TenantSource(t)
}

// InFlight returns the number of requests that the listener is forwarding.
func (g *Gate) InFlight() int64 { return g.proxy.InFlight() }

// proxy converts c, which must be valid, to the reverse proxy's configuration, with the defaults
// filled in.
func (c *Config) proxy() proxy.Config {
	l, tenant := c.Limits.withDefaults(), c.Tenant.canonical()
	p := proxy.Config{
		Retries: max(cmp.Or(c.Retry.Attempts, 1), 0), RewriteHost: c.RewriteHost, RuleHeaders: []string{tenant.Header, tenant.Key},
		ResponseTimeout: max(cmp.Or(c.ResponseTimeout, time.Minute), 0), StreamIdle: l.StreamIdle,
		BodyBytes: l.BodyBytes, BodyStall: l.BodyStall, WriteStall: l.WriteStall,
		InFlight: l.InFlight, Concurrency: proxy.Concurrency(c.Concurrency), Shed: c.Shed, OnlyTeams: c.Teams != nil,
	}
	p.Backends, p.Gateway = forProxy(c.Backends), c.style() == answer.WithError
	if s := c.Steering; s != nil {
		p.Steering = &proxy.Steering{Table: s.Table, Sticky: proxy.Sticky(s.Sticky), Metric: s.Metric}
	}
	for _, r := range c.Rules {
		if len(r.Backends) > 0 {
			p.Groups = append(p.Groups, proxy.Group{Name: fmt.Sprint(r.Match), Backends: forProxy(r.Backends)})
		}
		tenant := r.Tenant.canonical()
		p.RuleHeaders = append(p.RuleHeaders, tenant.Header, tenant.Key)
		for name := range r.Match.Headers {
			p.RuleHeaders = append(p.RuleHeaders, http.CanonicalHeaderKey(name))
		}
	}
	return p
}

func forProxy(backends []Backend) (list []proxy.Backend) {
	for _, b := range backends {
		list = append(list, proxy.Backend{URL: b.URL, Weight: b.Weight, SetHeaders: b.SetHeaders, Name: b.Name})
	}
	return list
}
