package gate

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/dryrun"
)

// This file serves "subak config check --request". It takes the steps of serve.go and admit.go up to the
// payment, and describes their results. A test of that command compares it with a running node.

// Explain describes what the gate would do with r, which it may change. With dryrun.Check, r is the check.
func (g *Gate) Explain(r *http.Request, via dryrun.Frontend) dryrun.Result {
	c := &call{}
	c.model.Listener = g.models
	defer c.release()
	if via == dryrun.Proxy && g.isCheck(r) {
		via = dryrun.Check
	}
	result := dryrun.Result{Listener: g.cfg.Name, Frontend: via}
	var proxied *http.Request
	switch via {
	case dryrun.Proxy:
		proxied = r
		g.explainArrival(r, c, &result)
	case dryrun.Check:
		if !c.Parsed.ReadCheck(r, &g.trust) {
			result.Status, result.Problem = http.StatusForbidden, "the check describes its request in two ways"
		}
	case dryrun.Quota:
		g.readAsked(r, c)
	}
	f := &c.Parsed
	result.Client = g.explainClient(r, f)
	switch {
	case result.Status != 0 || result.Exempt != "":
		return result
	case proxied != nil && c.model.On():
		g.matchModelCall(unsent{}, r, c)
	default:
		g.match(c)
	}
	result.Method, result.Host, result.Path, result.Team, result.Model = f.Method, f.Hostname, f.Path, f.Team, f.Model
	if c.Problem == nil && f.Problem == "" {
		result.Rules, result.Default = g.rules.explain(f)
		g.admitter.explain(c, proxied, &result)
	}
	if c.Problem != nil {
		result.Status, result.Problem = c.Problem.Status, c.Problem.Detail
	} else if f.Problem != "" {
		result.Status, result.Problem = http.StatusBadRequest, f.Problem
	}
	return result
}

// explainArrival reads a proxied request, and sets the result if the listener responds before it matches rules.
func (g *Gate) explainArrival(r *http.Request, c *call, result *dryrun.Result) {
	if g.cfg.Teams != nil {
		if problem := g.takeTeamKey(r, c); problem != nil {
			result.Status, result.Problem = problem.Status, problem.Detail
		}
	}
	if problem := g.proxy.Arrive(r); problem == nil {
		g.proxy.Depart()
	} else if result.Status == 0 {
		result.Status, result.Problem = problem.Status, problem.Detail
	}
	c.Parsed.Read(r, &g.trust)
	asksForPage := g.pages != nil && (g.isPageRequest(r) || g.isModuleRequest(r))
	getsTeamLimits := result.Status == 0 && asksForTeamLimits(&c.Parsed) // only if it was not refused above
	if asksForPage || getsTeamLimits {
		result.Status, result.Problem, result.Exempt = 0, "", "the node serves this path itself"
	}
}

func (g *Gate) explainClient(r *http.Request, f *match.Request) dryrun.Client {
	client := dryrun.Client{Address: f.Client.String(), Trusted: f.Vouched()}
	switch peer, _ := netip.ParseAddrPort(r.RemoteAddr); {
	case f.ClientStated:
		client.Header = g.cfg.ClientHeader
	case g.cfg.BehindCache: // the cache states the client in a header that the user has not written
	case f.Client != peer.Addr().Unmap():
		client.Header = "X-Forwarded-For"
	}
	return client
}

func (s *ruleSet) explain(f *match.Request) (rules []dryrun.Rule, unmatched bool) {
	found, unmatched := s.patterns.MatchEveryMethod(f, nil)
	for i := range s.cfg.Rules {
		rule := dryrun.Rule{Index: i, Applies: slices.Contains(found, i)}
		if !rule.Applies {
			rule.Unmet = match.Unmet(&s.cfg.Rules[i].Match, f, (*match.Rule).Selects)
		}
		rules = append(rules, rule)
	}
	return rules, unmatched
}

// explain is decide without the payment. It may set the request's problem.
func (a *admitter) explain(c *call, proxied *http.Request, result *dryrun.Result) {
	switch {
	case a.rules.freePreflight(&c.Parsed):
		result.Exempt, result.Rules, result.Default = "it is a CORS preflight, and the listener has free_preflights", nil, false
		return
	case c.Denied:
		c.Problem = errNoRule
		return
	case c.Exempt:
		result.Exempt = "its rule has allow: true"
	}
	result.Charges = c.bill.Explain(&c.Parsed)
	if !a.addKeys(c, proxied) {
		return
	}
	defer c.keyCheck.Close()
	if c.model.On() && !c.model.HasPrices(&c.Request, c.keyCheck) {
		return
	}
	limits, refusal := c.keyCheck.Explain(&c.Parsed)
	result.KeyLimits, c.Parsed.Problem = limits, refusal.Problem
	if refusal.Limit.Cause == cause.Blocked {
		result.Status, result.Problem = http.StatusTooManyRequests, "the key is blocked in "+refusal.Name
	}
}

// unsent is the response of a request that is only explained.
type unsent struct{}

func (unsent) Header() http.Header         { return http.Header{} }
func (unsent) Write(b []byte) (int, error) { return len(b), nil }
func (unsent) WriteHeader(int)             {}
