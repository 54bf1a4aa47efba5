package modelcall

import (
	"errors"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

var (
	errNoPrices     = errors.New("a limit in dollars applies, but this node has no prices; the operator can configure prices")
	errUnknownPrice = errors.New("a limit in dollars applies, but the cost of this request cannot be estimated; " +
		"the operator can leave its path out of that limit, with match: {except: {path: ...}}")
	errUnknownBatch = errors.New("a limit in dollars applies, but the batch's input file has no estimate; " +
		"upload it again through this gateway, in one call to /files with the purpose batch, as at most 64 MiB of requests for text from one model")
)

// openTracker sets c.tracker if the request needs one; see [Tracker]. It returns false if it
// has set in.Problem.
func (c *Call) openTracker(w http.ResponseWriter, r *http.Request, in *incoming.Request, charges []charging.Charge) bool {
	if !c.Bills || in.Parsed.Problem != "" || in.Denied {
		return true
	}
	route := jobs.RouteOf(r.Method, r.URL.Path)
	measured := !in.Exempt && countsTokens(in, charges)
	noModel := c.request != nil && c.request.Model == "" && llm.PaidWithoutModel(r.URL.Path)
	pricedByTokens := measured && !noModel
	unmeasured := !pricedByTokens && in.Parsed.Team != "" && c.prices() != nil // a team's call still goes on its bill
	accounts := Accounts{Spending: c.Spending, Prices: c.prices(), Keys: c.Keys, Log: c.Log}
	if input := c.batchInput(in); input != nil {
		c.tracker, c.noTokens = accounts.UploadBatch(input), true
		return true
	}
	if route.Action == jobs.None && !unmeasured {
		return true
	}
	if !measured && c.request == nil && !c.readUnmeasured(w, r, in) {
		return false
	}
	c.applyDeployments(in)
	billed := measured || unmeasured
	var missing error
	switch req := c.request; {
	case req != nil && req.Free:
		if route.Action != jobs.None {
			c.tracker, c.noTokens = accounts.FetchJob(route), true
		}
	case route.Fetches() && accounts.Prices != nil && billed:
		// As an ordinary call, it would get the result at the price of a model of its choice.
		in.Problem = &proxy.Problem{Status: http.StatusBadRequest, Detail: "a request for a stored result must have no body, method override or prompt"}
		return false
	case route.Action == jobs.StartResponse && req != nil && req.Background:
		job := accounts.StartJob(in, charges)
		c.tracker = job
		c.Background = true
		missing = job.AddResponse(req)
	case route.Action == jobs.StartBatch:
		// Providers do not count batches against the rate limits that token budgets mirror.
		job := accounts.StartJob(in, charges)
		c.tracker = job
		c.noTokens = true
		missing = job.AddBatch(r.Context(), in.Body.Bytes())
	case unmeasured:
		c.tracker, c.noTokens = accounts.Unmeasured(in.Parsed.Team, req), true
	}
	return !measured || accounts.Prices == nil || checkPrice(in, missing)
}

// batchInput returns the summary of the batch whose input file the request uploads, or nil.
func (c *Call) batchInput(in *incoming.Request) *jobs.Input {
	if c.objects == nil {
		return nil
	}
	return jobs.ReadInput(c.objects.BatchFile(in.Parsed.Header, in.Body.Bytes()))
}

// applyDeployments lets the backends' URLs decide the price of a request that has been parsed.
func (c *Call) applyDeployments(in *incoming.Request) {
	if list := c.prices(); list != nil && c.request != nil && !c.request.Free {
		spending.ApplyDeployments(list, c.request, in.Backends.Deployments)
	}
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

// ReportTo adds the call's estimated costs to the check of its key limits. A model with a price of 0 is
// not charged at all, so even a key that has exhausted its limit may call that model.
func (c *Call) ReportTo(keys *keycheck.Check) {
	keys.ModelCall, keys.PaidWork = c.costMeter != nil, c.PaidWork
	costs := make([]keycheck.Cost, 0, 1) // avoids a heap allocation
	switch t := c.costMeter; {
	case c.tracker != nil:
		costs = c.tracker.Costs()
	case t == nil || t.price == nil:
	default:
		forPrompt, forOutput := spending.Estimate(t.price, &t.llmRequest)
		costs = appendPrice(costs, forPrompt, forOutput)
	}
	for _, cost := range costs {
		keys.AddCost(cost)
	}
}

// HasPrices returns false, and sets in.Problem, if a limit in dollars applies to the call, but its cost
// cannot be estimated. This node may even lack prices, if the limit is from another node's file.
func (c *Call) HasPrices(in *incoming.Request, keys *keycheck.Check) bool {
	var err error
	switch t := c.costMeter; {
	case c.PaidWork && c.prices() == nil:
		err = errNoPrices
	case c.PaidWork:
		err = c.tracker.Unpriced()
	case t == nil:
	case t.price == nil:
		err = errNoPrices
	case t.llmRequest.Trains && !t.price.Free():
		err = errUnknownPrice
	}
	return err == nil || !keys.Enforces(policy.Priced) || checkPrice(in, err)
}

// prices returns the current price list, or nil.
func (c *Call) prices() *pricing.List {
	if c.Prices == nil {
		return nil
	}
	return c.Prices.Load()
}

// openCostMeter sets c.costMeter if the request's tokens will be measured. It returns false, and sets
// in.Problem, if prices are configured and the model has none.
func (c *Call) openCostMeter(in *incoming.Request, charges []charging.Charge) bool {
	if c.Spending == nil || c.tracker != nil || in.Parsed.Problem != "" || in.Exempt || in.Denied || !countsTokens(in, charges) {
		return true
	}
	if c.request != nil && c.request.Free { // it runs no inference, so it needs no price
		return true
	}
	t := &costMeter{store: c.Spending, list: c.prices(), team: in.Parsed.Team}
	c.costMeter = t
	if c.request != nil {
		c.applyDeployments(in)
		t.llmRequest = *c.request
	}
	var err error
	t.store.Expect()
	if t.list != nil {
		t.price, err = spending.Admit(t.list, &t.llmRequest)
	}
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

// costMeter converts the tokens of one call into money, for key limits in dollars and for the
// monthly bill. It uses the prices that were current when the call arrived.
type costMeter struct {
	store      *spending.Store
	list       *pricing.List  // nil if no prices are configured
	price      *pricing.Price // the model's price; nil if no prices are configured
	team       string
	llmRequest llm.Request
}

// Settle implements [charging.Pricer].
func (t *costMeter) Settle(keys *keycheck.Check, tenant string, u llm.Usage, unseen int64) {
	c := spending.CallOf(t.list, t.price, &t.llmRequest, &u)
	c.Team, c.Tenant = t.team, tenant
	micro := t.store.Add(time.Now(), &c)
	if unseen > 0 {
		u.Output += unseen
		micro = t.PriceOf(u)
	}
	keys.Meter().Settle(policy.Priced, micro)
}

// SentTo implements [charging.Pricer].
func (t *costMeter) SentTo(host string) { t.llmRequest.Region = llm.RegionOf(host) }

// PriceOf implements [charging.Pricer].
func (t *costMeter) PriceOf(u llm.Usage) int64 {
	if t.price == nil {
		return 0
	}
	c := spending.CallOf(t.list, t.price, &t.llmRequest, &u)
	return c.Cost().CeilMicro()
}
