package gate

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"slices"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/gateway/teams"
)

// This file connects the gate to package modelcall. No request of a plain listener runs it.

// newModels returns nil for a plain listener: one that has no teams, counts no tokens, matches no
// models, and whose backends have neither API keys nor budgets.
func (g *Gate) newModels(log *slog.Logger) *modelcall.Listener {
	cfg, d := &g.cfg, &g.deps
	l := &modelcall.Listener{
		Objects: cfg.objectPolicy(), SharedAccount: cfg.Teams != nil || g.proxy.HasKey(), FreePreflights: cfg.FreePreflights,
		Rules: g.rules.patterns, BackendSets: g.rules.backendSets, Charges: slices.Concat(g.rules.fallback, slices.Concat(g.rules.charges...)),
		Proxy: g.proxy, Biller: g.biller, Now: d.Now, Log: log, Keys: d.Keys, TagKeys: d.TagKeys, Prices: d.Prices, Spending: d.Spending, Forecasts: d.Forecasts,
	}
	for _, r := range cfg.Rules {
		l.RulePaths, l.ByModel = append(l.RulePaths, r.Match.Path), l.ByModel || r.Match.Model != ""
	}
	plain := l.Objects == nil && !l.SharedAccount
	for _, set := range l.BackendSets {
		plain = plain && set.Charges == nil
		l.Charges = append(l.Charges, slices.Concat(set.Charges...)...)
	}
	if plain {
		return nil
	}
	l.Bills = d.Spending != nil && slices.ContainsFunc(l.Charges, charging.Charge.CountsTokens)
	return l
}

// style returns the format of the listener's error bodies: the one that language model SDKs parse
// if the listener fronts a model provider, and otherwise the plain one.
func (c *Config) style() answer.Style {
	if c.Teams != nil || c.callsModels() {
		return answer.WithError
	}
	return answer.Plain
}

// callsModels reports whether the listener counts tokens or matches models.
func (c *Config) callsModels() bool {
	forModel := func(list []Charge) bool {
		return slices.ContainsFunc(list, func(c Charge) bool { return c.Measure.CountsTokens() })
	}
	atModel := func(list []Backend) bool {
		return slices.ContainsFunc(list, func(b Backend) bool { return b.Budgets != nil && forModel(b.Budgets.Charges) })
	}
	return forModel(c.Charges) || atModel(c.Backends) ||
		slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Match.Model != "" || forModel(r.Charges) || atModel(r.Backends) })
}

// objectPolicy returns nil unless the listener is a gateway. One that issues no tags still removes
// them, since it may have had another configuration before.
func (c *Config) objectPolicy() *objects.Policy {
	if c.style() != answer.WithError {
		return nil
	}
	p, backends := &objects.Policy{Isolate: c.Isolate}, len(c.Backends)
	for _, r := range c.Rules {
		backends += len(r.Backends)
		if c.Isolate {
			p.Share(r.Match.Path)
			p.Share(r.Match.Model)
		}
	}
	p.Several = backends > 1 && (c.Isolate || c.callsModels())
	return p
}

// deploymentsOf returns the models that the backends' URLs select.
func deploymentsOf(backends []Backend) (names []string) {
	for _, b := range backends {
		if b.URL == nil { // Validate reports that
			continue
		}
		if name := llm.ModelInPath(b.URL.Path); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// authenticate sends a 401, and returns false, if the request is not authorized.
func (g *Gate) authenticate(w http.ResponseWriter, r *http.Request, c *call) bool {
	problem := g.takeTeamKey(r, c)
	if problem == nil {
		return true
	}
	g.counters.unauthorized.Add(1)
	c.verdict = http.StatusUnauthorized
	w.Header()["Www-Authenticate"] = []string{"Bearer"}
	g.responder.reject(w, r, problem)
	return false
}

// takeTeamKey removes the API key from a request before it can be forwarded or logged, and records the
// key's team.
func (g *Gate) takeTeamKey(r *http.Request, c *call) *proxy.Problem {
	member, err := g.cfg.Teams.Take(r)
	c.Parsed.Team, c.Parsed.KeyID = member.Team, member.KeyID
	if err == nil {
		return nil
	}
	bare := r.ContentLength == 0 && r.Header["Upgrade"] == nil && methodoverride.Of(r.Header, r.URL.RawQuery) == nil
	if bare && !errors.Is(err, teams.ErrKeyInPath) && g.rules.freePreflight(&match.Request{Method: r.Method, Header: match.EndToEnd(r.Header, g.cfg.BehindCache)}) {
		return nil // browsers send no API key with a CORS preflight, so forward it, but without the backend's credentials
	}
	return &proxy.Problem{Status: http.StatusUnauthorized, Detail: err.Error()}
}

// matchModelCall is match for a proxied request that may call a model. It may read the body, and set
// c.Problem.
func (g *Gate) matchModelCall(w http.ResponseWriter, r *http.Request, c *call) {
	m, in := &c.model, &c.Request
	if !m.ReadObjects(w, r, in) || in.Parsed.Problem != "" || !m.ReadModel(w, r, in) {
		return
	}
	charges := g.rules.chargesFor(c)
	if !m.Matched(w, r, in, charges) || in.Parsed.Problem != "" {
		return
	}
	c.bill.Model = m.ForBill()
	g.rules.writeBill(c, charges)
	if c.Problem == nil {
		m.Place(w, r, in)
	}
}

func asksForTeamLimits(f *match.Request) bool {
	return f.Team != "" && f.Path == modelcall.TeamLimitsPath
}

// serveTeamLimits responds with a team's limits and spending. The request is not charged.
func (g *Gate) serveTeamLimits(w http.ResponseWriter, r *http.Request, c *call) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header()["Allow"] = []string{"GET, HEAD"}
		g.responder.reject(w, r, &proxy.Problem{Status: http.StatusMethodNotAllowed, Detail: "ask for " + modelcall.TeamLimitsPath + " with GET"})
		return
	}
	c.keyCheck = g.admitter.keys.Open()
	figures := g.models.TeamLimits(r.Context(), &c.Parsed, c.keyCheck)
	if figures == nil {
		g.responder.reject(w, r, &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "the node that counts for your team does not answer", Retry: true})
		return
	}
	c.verdict = http.StatusOK
	g.responder.limitDrain(w, r)
	h := w.Header()
	g.responder.addConfiguredHeaders(h, r)
	h["Content-Type"], h["Cache-Control"] = []string{"application/json"}, []string{"no-store"}
	_ = json.NewEncoder(w).Encode(figures) // the client may be gone
}

// replaceAccountHeaders shows a team its own limits, never those of the provider account that it shares.
func (rs *responder) replaceAccountHeaders(h http.Header, r *http.Request, c *call) {
	modelcall.HideAccount(h)
	if !rs.cfg.QuietAdmitted {
		rs.addQuota(h, nil, c, rs.deps.Now())
		rs.addTeamHeaders(h, r, c)
	}
}

func (rs *responder) addTeamHeaders(h http.Header, r *http.Request, c *call) {
	switch {
	case rs.cfg.Headers == answer.Off:
	case c.billHasOutcome():
		c.model.AddTeamHeaders(h, r, c.keyCheck, &c.bill)
	default:
		c.model.AddTeamHeaders(h, r, c.keyCheck, nil)
	}
}
