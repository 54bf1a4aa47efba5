package modelcall

import (
	"context"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// unmeasuredCall is the [Tracker] of a team's call that pays no token budget, because of its rule or
// because it has no model. The provider still charges for it, so it needs money, and goes on the bill.
type unmeasuredCall struct {
	exchange
	accounts Accounts
	team     string
	request  llm.Request
	priced   bool
	costs    []keycheck.Cost
	response *llm.ResponseReader
	ended    bool
}

// Unmeasured returns the tracker for a call without a charge that measures tokens. req is nil if the
// request could not be parsed.
func (a Accounts) Unmeasured(team string, req *llm.Request) Tracker {
	a.Spending.Expect()
	u := &unmeasuredCall{accounts: a, team: team, response: llm.NewResponseReader(llm.LettersPerToken)}
	if req != nil {
		u.request = *req
	}
	if price, _ := a.admit(&u.request); price != nil && u.request.Model != "" && !u.request.Trains {
		forPrompt, forOutput := spending.Estimate(price, req)
		u.priced, u.costs = true, appendPrice(nil, forPrompt, forOutput)
	}
	return u
}

func (u *unmeasuredCall) Costs() []keycheck.Cost { return u.costs }

func (u *unmeasuredCall) Unpriced() error {
	if u.priced {
		return nil
	}
	if _, err := u.accounts.admit(&u.request); err != nil && u.request.Model != "" {
		return err
	}
	return errUnknownPrice
}

func (u *unmeasuredCall) Begin(client context.Context, h http.Header, keys *keycheck.Check) {
	u.exchange.Begin(client, h, keys)
	h.Del("Sec-WebSocket-Extensions") // prevents compression of WebSocket messages
}

func (u *unmeasuredCall) OnResponse(res *http.Response, host string) {
	u.status, u.request.Region = res.StatusCode, llm.RegionOf(host)
	u.response.Head(res.StatusCode, res.Header)
	tap(res, u.response, func() { u.End(true) })
}

func (u *unmeasuredCall) End(sent bool) {
	if u.ended {
		return
	}
	var micro int64
	u.ended = true
	if u.mayHaveWorked(sent) && !u.response.Failed() {
		c := u.call()
		c.Team = u.team
		micro = max(u.accounts.Spending.Add(time.Now(), &c), u.mostCost())
	}
	u.keys.Meter().Settle(policy.Priced, micro)
}

func (u *unmeasuredCall) call() spending.Call {
	t := u.response.Reported()
	if _, _, all := u.response.Reports(); !all {
		if !u.priced && !u.response.HasUsage() {
			return spending.Call{Model: u.request.Model, Unpriced: []string{"usage:unstated"}}
		}
		t = u.response.Estimate(max(u.request.Prompt, 1))
		t.Usage.Estimated = true
	}
	return u.accounts.callOf(u.request, &t.Usage)
}

// mostCost returns the microdollars that the call may have cost if its client has left before the stream's
// last event and before the output was stated, and otherwise 0.
func (u *unmeasuredCall) mostCost() int64 {
	if u.client.Err() == nil || u.request.API == llm.Session || u.response.Ended() || u.response.HasStatedOutput() {
		return 0
	}
	t := u.response.Estimate(max(u.request.Prompt, 1))
	t.Raise(0, u.request.MostOutput())
	t.Usage.Estimated = true
	c := u.accounts.callOf(u.request, &t.Usage)
	return c.Cost().CeilMicro()
}
