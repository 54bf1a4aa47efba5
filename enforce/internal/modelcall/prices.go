package modelcall

import (
	"errors"
	"net/http"
	"slices"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

var errNoPrices = errors.New("a limit in dollars applies, but this node has no prices; the operator can configure prices")

// openTracker sets c.tracker if the request needs one; see [Tracker]. It returns false if it
// has set in.Problem.
func (c *Call) openTracker(w http.ResponseWriter, r *http.Request, in *incoming.Request, charges []charging.Charge) bool {
	if !c.Bills || in.Parsed.Problem != "" || in.Denied {
		return true
	}
	route := jobs.RouteOf(r.Method, r.URL.Path)
	measured := !in.Exempt && countsTokens(in, charges)
	noModel := c.request != nil && c.request.Model == "" && llm.PaidWithoutModel(r.URL.Path)
	unmeasured := (!measured || noModel) && in.Parsed.Team != "" && c.prices() != nil
	if route.Action == jobs.None && !unmeasured {
		return true
	}
	if !measured && c.request == nil && !c.readUnmeasured(w, r, in) {
		return false
	}
	accounts := Accounts{Spending: c.Spending, Prices: c.prices(), Keys: c.Keys, Log: c.Log}
	var missing error
	switch req := c.request; {
	case req != nil && req.Free:
		if route.Action != jobs.None {
			c.tracker, c.noTokens = accounts.FetchJob(route), true
		}
	case route.Fetches() && accounts.Prices != nil && (measured || unmeasured):
		// As an ordinary call, it would get the result at the price of a model of its choice.
		in.Problem = &proxy.Problem{Status: http.StatusBadRequest, Detail: "a request for a stored result must have no body, method override or prompt"}
		return false
	case route.Action == jobs.StartResponse && req != nil && req.Background:
		job := startJob(in, accounts, charges)
		c.tracker, c.Background, missing = job, true, job.AddResponse(req)
	case route.Action == jobs.StartBatch:
		// Providers do not count batches against the rate limits that token budgets mirror.
		job := startJob(in, accounts, charges)
		c.tracker, c.noTokens, missing = job, true, job.AddBatch(in.Body.Bytes())
	case unmeasured:
		c.tracker, c.noTokens = accounts.Unmeasured(in.Parsed.Team, req), true
	}
	return !measured || accounts.Prices == nil || checkPrice(in, missing)
}

// readUnmeasured parses a request that its rule lets pass unparsed, unless buffering the body would
// hinder it.
func (c *Call) readUnmeasured(w http.ResponseWriter, r *http.Request, in *incoming.Request) bool {
	if llm.UsesNoTokens(r) {
		c.request = &llm.Request{Free: true}
		return true
	}
	return r.ContentLength > proxy.BodyMax || c.readModelRequest(w, r, in, bodyParsed)
}

func startJob(in *incoming.Request, accounts Accounts, charges []charging.Charge) *JobStart {
	if set := in.Backends; len(set.Eligible) > 0 && !in.Exempt {
		charges = slices.Concat(charges, set.Charges[set.Eligible[0]])
	}
	return accounts.StartJob(CallerOf(&in.Parsed, &in.Backends.Tenant), charges)
}

// ReportTo adds the call's costs in money, and those of its tracker, to the check of its key limits.
func (c *Call) ReportTo(keys *keycheck.Check) {
	keys.ModelCall, keys.PaidWork = c.costMeter != nil, c.PaidWork
	if c.costMeter.ReportTo(keys); c.tracker != nil {
		for _, cost := range c.tracker.Costs() {
			keys.AddCost(cost)
		}
	}
}

// HasPrices returns false, and sets in.Problem, if a limit in dollars applies to the call, but this
// node has no prices.
func (c *Call) HasPrices(in *incoming.Request, keys *keycheck.Check) bool {
	if c.PaidWork && c.prices() == nil && keys.Enforces(policy.Priced) {
		return checkPrice(in, errNoPrices)
	}
	return checkPrice(in, c.costMeter.CheckPrice(keys))
}

// prices returns the current price list, or nil.
func (c *Call) prices() *pricing.List {
	if c.Prices == nil {
		return nil
	}
	return c.Prices.Load()
}

// openCostMeter sets c.costMeter, which prices the model tokens of a request, if those tokens will
// be measured. It returns false, and sets in.Problem, if a required price is missing.
func (c *Call) openCostMeter(in *incoming.Request, charges []charging.Charge) bool {
	if c.Spending == nil || c.tracker != nil || in.Parsed.Problem != "" || in.Exempt || in.Denied || !countsTokens(in, charges) {
		return true
	}
	var err error
	c.costMeter, err = NewCostMeter(c.Spending, c.prices(), in.Parsed.Team, c.request)
	return checkPrice(in, err)
}

// checkPrice returns true if missing is nil. Otherwise it stores that missing-price error in
// in.Problem with status 403, which no SDK retries.
func checkPrice(in *incoming.Request, missing error) bool {
	if missing != nil {
		in.Problem = &proxy.Problem{Status: http.StatusForbidden, Detail: missing.Error()}
	}
	return missing == nil
}
