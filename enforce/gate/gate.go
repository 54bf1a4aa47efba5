package gate

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/edge/page"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/queue"
)

// Gate is the handler of one listener. It passes each request through its parts (serve.go).
type Gate struct {
	cfg   Config
	deps  Deps
	trust match.Trust

	rules     ruleSet
	admitter  admitter
	responder responder
	models    *modelcall.Listener // nil for a plain listener
	pages     *page.Set           // nil without Config.Clearance and Config.RefusalPage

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
	clearance    clearanceCounters
	stalls       stallWatch
}

// New compiles a configuration against the limiters. It returns every error.
func New(cfg Config, deps Deps) (*Gate, error) {
	if deps.Room == nil {
		deps.Room = new(queue.Queue)
	}
	if deps.Now == nil { // a gate without limiters needs no lease clock, but the watch for load balancers needs some time
		began := time.Now()
		deps.Now = func() int64 { return int64(time.Since(began)) }
	}
	if deps.Forecasts == nil {
		deps.Forecasts = forecast.New()
	}
	empty := &Gate{
		deps: deps, counters: &counters{}, biller: charging.New(deps.Now, deps.Hash),
		proxy: proxy.New(proxy.Deps{Now: deps.Now, Transport: deps.Transport, Resolver: deps.Resolver, Slots: deps.Slots, Classifier: modelcall.Classifier()}),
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
	trust := match.Trust{
		Hops: cfg.TrustedHops, Auto: cfg.AutoHops, Peers: cfg.TrustedPeers, OnlyForwarding: cfg.OnlyForwarding,
		ClientHeader: http.CanonicalHeaderKey(cfg.ClientHeader), BehindCache: cfg.BehindCache,
	}
	next := &Gate{cfg: cfg, deps: g.deps, trust: trust, counters: g.counters}
	next.deps.Limits = limits
	log, style := logOf(g.deps.Log, cfg.Name), cfg.style()
	next.biller = g.biller.Renew(charging.Config{Style: style, ByAddress: cfg.RetryBy == RetryByAddress, ByRequest: cfg.RetryBy == RetryByRequest, Log: log})
	next.rules = ruleSet{cfg: &next.cfg, deps: &next.deps, biller: next.biller, matched: g.rules.matched.renew(cfg.Rules)}
	if err := errors.Join(cfg.Validate(), next.rules.compileRules(), next.rules.compileBackendSets()); err != nil {
		return nil, err
	}
	next.proxy = g.proxy.Renew(cfg.proxy(), log)
	attachProxies(next.rules.backendSets, cfg.Rules, next.proxy)
	next.admitter = admitter{
		rules: &next.rules, keys: keycheck.New(g.deps.Keys, style), biller: next.biller, proxy: next.proxy, queue: g.deps.Room, counters: g.counters, now: g.deps.Now,
		tenantByClient: cfg.Tenant.Client || slices.ContainsFunc(cfg.Rules, func(r Rule) bool { return r.Tenant.Client }),
	}
	next.responder = responder{cfg: &next.cfg, deps: &next.deps, style: style, added: http.Header{}, bodyStall: cfg.Limits.withDefaults().BodyStall}
	for name, value := range cfg.AddHeaders {
		next.responder.added.Set(name, value)
	}
	next.models = next.newModels(log)
	if cfg.Clearance != nil || cfg.RefusalPage {
		next.pages = page.New(cfg.RefusalHTML)
	}
	return next, nil
}

// Close drops the idle connections to backends, except those shared with another open gate through
// Renew.
func (g *Gate) Close() { g.proxy.Close() }

func logOf(log *slog.Logger, listener string) *slog.Logger {
	return cmp.Or(log, slog.New(slog.DiscardHandler)).With("listener", listener)
}

// InFlight returns the number of requests that the listener is forwarding.
func (g *Gate) InFlight() int64 { return g.proxy.InFlight() }

// proxy converts c, which must be valid, to the reverse proxy's configuration, with the defaults
// filled in.
func (c *Config) proxy() proxy.Config {
	l, tenant := c.Limits.withDefaults(), c.Tenant.Canonical()
	p := proxy.Config{
		BehindCache: c.BehindCache,
		Retries:     max(cmp.Or(c.Retry.Attempts, 1), 0), RewriteHost: c.RewriteHost, RuleHeaders: []string{tenant.Header, tenant.Key},
		ResponseTimeout: max(cmp.Or(c.ResponseTimeout, time.Minute), 0), StreamIdle: l.StreamIdle,
		BodyBytes: l.BodyBytes, BodyStall: l.BodyStall, WriteStall: l.WriteStall,
		InFlight: l.InFlight, Concurrency: c.Concurrency, Steering: c.Steering, Shed: c.Shed, OnlyTeams: c.Teams != nil,
	}
	p.Backends, p.Gateway = forProxy(c.Backends), c.style() == answer.WithError
	if c.Clearance != nil {
		p.PrivateHeader, p.RuleHeaders = clearance.Header, append(p.RuleHeaders, clearance.Header)
	}
	for _, r := range c.Rules {
		if len(r.Backends) > 0 {
			p.Groups = append(p.Groups, proxy.Group{Name: matchName(r.Match), Backends: forProxy(r.Backends)})
		}
		tenant := r.Tenant.Canonical()
		p.RuleHeaders = append(p.RuleHeaders, tenant.Header, tenant.Key)
		for _, name := range slices.AppendSeq(slices.Clone(r.Match.WithoutHeaders), maps.Keys(r.Match.Headers)) {
			p.RuleHeaders = append(p.RuleHeaders, http.CanonicalHeaderKey(name))
		}
	}
	slices.Sort(p.RuleHeaders)
	p.RuleHeaders = slices.Compact(p.RuleHeaders) // requests scan this list, so it must not grow with the rules
	return p
}

func forProxy(backends []Backend) (list []proxy.Backend) {
	for _, b := range backends {
		list = append(list, proxy.Backend{URL: b.URL, Weight: b.Weight, SetHeaders: b.SetHeaders, Name: b.Name})
	}
	return list
}
