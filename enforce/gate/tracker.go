package gate

import (
	"errors"
	"net/http"
	"slices"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

var errNoPrices = errors.New("a limit in dollars applies, but this node has no prices; the operator can configure prices")

// anyCountsTokens reports whether some charge of the listener measures model tokens.
func (g *Gate) anyCountsTokens() bool {
	all := slices.Concat(g.fallback, slices.Concat(g.charges...))
	for _, set := range g.backendSets {
		all = append(all, slices.Concat(set.Charges...)...)
	}
	return slices.ContainsFunc(all, charging.Charge.CountsTokens)
}

// openTracker sets c.tracker if the request needs one; see [modelcall.Tracker]. It returns false if it
// has set c.Problem.
func (g *Gate) openTracker(w http.ResponseWriter, r *http.Request, c *call, charges []charging.Charge) bool {
	if !g.billsModels || c.Parsed.Problem != "" || c.Denied {
		return true
	}
	route := jobs.RouteOf(r.Method, r.URL.Path)
	measured := !c.Exempt && c.countsTokens(charges)
	noModel := c.Parsed.LLM != nil && c.Parsed.LLM.Model == "" && llm.PaidWithoutModel(r.URL.Path)
	unmeasured := (!measured || noModel) && c.Parsed.Team != "" && g.prices() != nil
	if route.Action == jobs.None && !unmeasured {
		return true
	}
	if !measured && c.Parsed.LLM == nil && !c.readUnmeasured(g.proxy, w, r) {
		return false
	}
	accounts := modelcall.Accounts{Spending: g.deps.Spending, Prices: g.prices(), Keys: g.deps.Keys, Log: g.log}
	var missing error
	switch req := c.Parsed.LLM; {
	case req != nil && req.Free:
		if route.Action != jobs.None {
			c.tracker, c.Parsed.NoTokens = accounts.FetchJob(route), true
		}
	case route.Fetches() && accounts.Prices != nil && (measured || unmeasured):
		// As an ordinary call, it would get the result at the price of a model of its choice.
		c.Problem = &proxy.Problem{Status: http.StatusBadRequest, Detail: "a request for a stored result must have no body, method override or prompt"}
		return false
	case route.Action == jobs.StartResponse && req != nil && req.Background:
		job := c.startJob(accounts, charges)
		c.tracker, c.background, missing = job, true, job.AddResponse(req)
	case route.Action == jobs.StartBatch:
		// Providers do not count batches against the rate limits that token budgets mirror.
		job := c.startJob(accounts, charges)
		c.tracker, c.Parsed.NoTokens, missing = job, true, job.AddBatch(c.Body.Bytes())
	case unmeasured:
		c.tracker, c.Parsed.NoTokens = accounts.Unmeasured(c.Parsed.Team, req), true
	}
	return !measured || accounts.Prices == nil || c.checkPrice(missing)
}

// readUnmeasured parses a request that its rule lets pass unparsed, unless buffering the body would
// hinder it.
func (c *call) readUnmeasured(p *proxy.Proxy, w http.ResponseWriter, r *http.Request) bool {
	if llm.UsesNoTokens(r) {
		c.Parsed.LLM = &llm.Request{Free: true}
		return true
	}
	return r.ContentLength > proxy.BodyMax || c.readModelRequest(p, w, r, bodyParsed)
}

func (c *call) startJob(accounts modelcall.Accounts, charges []charging.Charge) *modelcall.JobStart {
	if set := c.Backends; len(set.Eligible) > 0 && !c.Exempt {
		charges = slices.Concat(charges, set.Charges[set.Eligible[0]])
	}
	return accounts.StartJob(modelcall.CallerOf(&c.Parsed, &c.Backends.Tenant), charges)
}

// startsPaidWork reports whether the request needs money even if its rule has Allow.
func (c *call) startsPaidWork() bool { return c.tracker != nil && len(c.tracker.Costs()) > 0 }

// addKeys adds the request's keys to c.keyCheck, with the costs of its tracker. It returns an error for
// the client if a limit in dollars applies to those costs, but this node has no prices.
func (g *Gate) addKeys(c *call) error {
	if c.tracker != nil {
		for _, cost := range c.tracker.Costs() {
			c.keyCheck.AddCost(cost)
		}
	}
	if c.keyCheck.AddRequest(&c.Parsed, g.keyTenant(c)); c.Exempt {
		c.keyCheck.KeepOnly(policy.Priced)
	}
	if c.startsPaidWork() && g.prices() == nil && c.keyCheck.Enforces(policy.Priced) {
		return errNoPrices
	}
	return nil
}
