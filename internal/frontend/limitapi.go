package frontend

import (
	"net"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/limitapi"
	"github.com/subak-io/subak/internal/base/bearer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// limitAPI is the frontend at which programs ask for decisions. Its handler reads the current
// limits for each call, so a renewal replaces only the settings, and the server if TLS or the
// allowed callers change.
type limitAPI struct {
	deps    Deps
	tokens  *atomic.Pointer[bearer.Tokens]
	cfg     atomic.Pointer[config.LimitAPI] // nil until the frontend is open
	handler *limitapi.Handler
}

var _ kind[config.LimitAPI] = (*limitAPI)(nil)

func (m *Manager) newLimitAPI() *limitAPI {
	d := &limitAPI{deps: m.deps, tokens: &m.apiTokens}
	d.handler = limitapi.New(limitapi.Deps{Node: d, Now: m.deps.Relaxed, Hash: m.deps.Tenant, Access: m.deps.access, Keys: m.deps.Keys, Queue: m.deps.waitQueue})
	return d
}

func (m *Manager) planLimitAPI(e *changeSet, cfg *config.Config) ([]*frontend[*limitAPI], error) {
	var configured []config.LimitAPI
	if cfg.LimitAPI != nil {
		configured = append(configured, *cfg.LimitAPI)
	}
	return plan(e, m.apis, configured, m.newLimitAPI, func(c *config.LimitAPI) (string, string) { return config.LimitAPIName, c.Listen.String() })
}

// SetLimitAPITokens replaces the tokens of the limit API. It ignores an empty list: whether a token
// is required is part of the frontend's configuration, so a port that was opened with tokens keeps
// them until a configuration without them is applied.
func (m *Manager) SetLimitAPITokens(tokens []string) {
	if len(tokens) > 0 {
		m.apiTokens.Store(new(bearer.New(tokens)))
	}
}

func hasAPITokens(cfg *config.Config) bool {
	return cfg != nil && cfg.LimitAPI != nil && cfg.LimitAPI.TokenFile != ""
}

// HasLimitAPI reports whether the limit API is open.
func (m *Manager) HasLimitAPI() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.apis) > 0
}

func (d *limitAPI) listen(address string, _ int, _ string) (net.Listener, error) {
	l, err := d.deps.listen(address)
	if err != nil {
		return nil, config.ListenError("limit_api.listen", err)
	}
	return l, nil
}

func (d *limitAPI) prepare(c *config.LimitAPI, _ int) (r renewal, err error) {
	r = renewal{restart: "TLS", commit: func() { d.cfg.Store(c) }}
	if before := d.cfg.Load(); before != nil && before.TLS == c.TLS {
		if d.callers(before).equal(d.callers(c)) {
			return r, nil
		}
		r.restart = "callers"
	}
	s, err := gate.NewServer(gate.Config{Name: config.LimitAPIName, TLS: c.TLS.Files()}, d.handler, d.deps.Log)
	if err != nil {
		return r, config.TLSError("limit_api.tls", err)
	}
	r.server = d.callers(c).restrict(s)
	return r, nil
}

func (d *limitAPI) callers(c *config.LimitAPI) callers {
	isVirtual := d.deps.Listen != nil // no other user can reach a network inside this process
	return callers{networks: c.TrustedPeers, onlyOwnUser: c.OnlyOwnUser() && !isVirtual}
}

func (*limitAPI) planner() *planner { return nil }

func (*limitAPI) close() {}

// Ready implements limitapi.Node.
func (d *limitAPI) Ready() (ok bool, reason string) { return d.deps.RecentlyReady() }

// Authentication implements limitapi.Node.
func (d *limitAPI) Authentication() (tokens bearer.Tokens, required, unixSocket bool) {
	if t := d.tokens.Load(); t != nil {
		tokens = *t
	}
	c := d.cfg.Load()
	return tokens, c.TokenFile != "", c.Listen.Network == "unix"
}

// Budget implements limitapi.Node.
func (d *limitAPI) Budget(name string) (limiter *enforce.Limiter, classes []string) {
	for _, b := range d.deps.Budgets() {
		if b.Name == name {
			return b.Limiter, b.Classes
		}
	}
	return nil, nil
}

// ParseAmounts implements limitapi.Node.
func (*limitAPI) ParseAmounts(texts []string) (policy.Allowed, error) {
	return config.ParseStatedAmounts(texts)
}

// limitAPIMetrics exports the metrics of the limit API while it is open.
type limitAPIMetrics struct{ *Manager }

func (m limitAPIMetrics) Describe(out chan<- *prometheus.Desc) { m.newLimitAPI().handler.Describe(out) }

func (m limitAPIMetrics) Collect(out chan<- prometheus.Metric) {
	for _, d := range m.limitAPIs() {
		d.handler.Collect(out)
	}
}

func (m *Manager) limitAPIs() []*limitAPI {
	return listParts(m, &m.apis, func(d *frontend[*limitAPI]) *limitAPI { return d.kind })()
}
