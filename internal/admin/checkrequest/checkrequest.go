// Package checkrequest says what the listeners of a configuration would charge for one request, without a
// running node. It builds the gates and key limits that a node would, but starts nothing and opens no socket.
package checkrequest

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/dryrun"
	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit"
)

// Checker explains requests for one configuration. It is not safe for concurrent use.
type Checker struct {
	cfg   *config.Config
	deps  gate.Deps
	notes []string // for every result
}

// New reads the files that the configuration names. A file that is missing becomes a note of each result,
// so that a configuration can be checked on any machine.
func New(cfg *config.Config) (*Checker, error) {
	c := &Checker{cfg: cfg, deps: gate.Deps{
		Limits: &limiters{cfg: cfg, built: map[string]*enforce.Limiter{}}, Now: func() int64 { return 0 },
		Keys: new(keylimit.Service), Prices: new(pricing.Prices), TagKeys: new(objects.CurrentKeys),
		Spending: spending.New(spending.Config{Random: rand.Uint64}),
	}}
	c.deps.TagKeys.Store(&objects.Keys{List: []*objects.Key{objects.NewKey([]byte("no tag is issued"))}})
	table, err := cfg.Prices.ReadTable()
	if err != nil {
		c.notes = append(c.notes, "The price table cannot be read here, so a model may have a price that this result lacks.")
	}
	c.deps.Prices.Store(cfg.PriceList(table))
	return c, c.loadKeyLimits()
}

func (c *Checker) loadKeyLimits() error {
	if len(c.cfg.KeyLimits) == 0 {
		return nil
	}
	env := keylimit.Environment{Wall: time.Now}
	for _, file := range c.cfg.KeysFiles() {
		list, err := file.Read(nil)
		if errors.Is(err, fs.ErrNotExist) {
			c.notes = append(c.notes, fmt.Sprintf("%s is missing here, so the key and the amount in %s may be others at a node.", file.Path, file.Limit.Name))
			continue
		} else if err != nil {
			return fmt.Errorf("read %s: %w", file.Path, err)
		}
		env.Files = append(env.Files, list)
	}
	c.deps.Keys.Set(keylimit.NewLimits(c.cfg.KeyPolicy(), env))
	return nil
}

// Explain returns a result for each listener that the request may reach.
func (c *Checker) Explain(r *Request) ([]dryrun.Result, error) {
	var results []dryrun.Result
	for _, l := range c.listenersFor(r) {
		result, err := c.explainAt(l, r)
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l.Name, err)
		}
		results = append(results, result)
	}
	return results, nil
}

// listenersFor returns the reverse proxies at the port of the request's URL, or else all listeners. Without
// any, it returns one that has only the key limits, as Envoy's services and the Go middleware apply them too.
func (c *Checker) listenersFor(r *Request) (all []*config.Listener) {
	var atPort []*config.Listener
	for i := range c.cfg.Listeners {
		l := &c.cfg.Listeners[i]
		all = append(all, l)
		if len(l.Backends) > 0 && strconv.Itoa(int(l.Listen.Port())) == r.port() {
			atPort = append(atPort, l)
		}
	}
	switch {
	case len(atPort) > 0:
		return atPort
	case len(all) == 0:
		return []*config.Listener{{OnUnknown: config.Allow, Check: config.Check{Enabled: true}, Quota: config.ListenerQuota{Enabled: true}}}
	}
	return all
}

func (c *Checker) explainAt(l *config.Listener, r *Request) (dryrun.Result, error) {
	g, err := c.gateOf(l)
	if err != nil {
		return dryrun.Result{}, err
	}
	defer g.Close()
	var result dryrun.Result
	switch {
	case l.BehindCache:
		result = g.Explain(r.throughCache(proxyOf(l)), dryrun.Proxy)
	case len(l.Backends) > 0:
		result = g.Explain(r.received(), dryrun.Proxy)
	case l.Quota.Enabled:
		result = g.Explain(r.passedOn(), dryrun.Quota)
	default:
		result = g.Explain(r.check(proxyOf(l), l.Check.Path, l.TrustedPeers), dryrun.Check)
	}
	c.complete(&result, l)
	result.Notes = slices.Concat(notesOn(&result, l, r), c.notes)
	return result, nil
}

func (c *Checker) gateOf(l *config.Listener) (*gate.Gate, error) {
	settings, err := l.Gate()
	if err != nil {
		return nil, err
	}
	if l.Auth != nil {
		list, err := l.Auth.Read()
		if list == nil {
			return nil, fmt.Errorf("the request's team is unknown without the key file: %w", err)
		}
		settings.Teams, settings.Isolate = new(teams.Keys), l.Auth.Isolate
		settings.Teams.Set(list)
	}
	return gate.New(settings, c.deps)
}

// proxyOf returns the likely address of the proxy that sends a listener's checks. Only this machine reaches a
// listener on loopback, even if trusted_peers does not list it.
func proxyOf(l *config.Listener) netip.Addr {
	own := l.Listen.Addr().Unmap()
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if own.Is6() && own.IsLoopback() {
		loopback = own
	}
	if own.IsLoopback() || len(l.TrustedPeers) == 0 || slices.ContainsFunc(l.TrustedPeers, func(p netip.Prefix) bool { return p.Contains(loopback) }) {
		return loopback
	}
	return l.TrustedPeers[0].Addr()
}

// complete adds what only the configuration knows, and hides its secrets.
func (c *Checker) complete(result *dryrun.Result, l *config.Listener) {
	hide := func(unmet []dryrun.Unmet) {
		for i := range unmet {
			unmet[i].Want = c.cfg.HideReferenced(unmet[i].Want)
		}
	}
	for i := range result.Rules {
		result.Rules[i].Match = c.cfg.HideReferenced(l.Rules[i].Match.Words())
		hide(result.Rules[i].Unmet)
	}
	for i := range result.Charges {
		b := budgetNamed(c.cfg, result.Charges[i].Budget)
		result.Charges[i].Limit, result.Charges[i].Shadow = b.Limit.String(), b.Shadow
	}
	for _, limit := range result.KeyLimits {
		for i := range limit.Missed {
			limit.Missed[i].Except = c.cfg.HideReferenced(limit.Missed[i].Except)
			hide(limit.Missed[i].Unmet)
		}
	}
}

// budgetNamed takes a name that validation has checked.
func budgetNamed(cfg *config.Config, name string) *config.Budget {
	return &cfg.Budgets[slices.IndexFunc(cfg.Budgets, func(b config.Budget) bool { return b.Name == name })]
}

// limiters builds the limiter of a budget when a gate first asks for it. It is never charged. The gate reads
// only which classes are fair, because those identify a tenant by its address.
type limiters struct {
	cfg   *config.Config
	built map[string]*enforce.Limiter
}

// Limiter implements [enforce.Limits].
func (ls *limiters) Limiter(budget, class string) (*enforce.Limiter, int, bool) {
	classes := budgetNamed(ls.cfg, budget).Classes
	if ls.built[budget] == nil {
		settings := enforce.LimiterConfig{Classes: len(classes), Clients: -1, Cores: 1}
		for _, c := range classes {
			var fair *tenant.FairConfig
			if c.Tenants != nil && c.Tenants.Fair {
				fair = &tenant.FairConfig{Keys: 1}
			}
			settings.Fair = append(settings.Fair, fair)
		}
		ls.built[budget] = enforce.NewLimiter(settings, 0)
	}
	index := slices.IndexFunc(classes, func(c config.Class) bool { return c.Name == class })
	return ls.built[budget], index, index >= 0
}
