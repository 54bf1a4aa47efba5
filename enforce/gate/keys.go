package gate

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// payKeys charges the request's key limits, and returns the result as an HTTP status. proxied is
// nil for a forward-auth check.
func (g *Gate) payKeys(ctx context.Context, c *call, proxied *http.Request) (status int) {
	if c.Exempt && !c.model.PaidWork {
		return http.StatusOK
	}
	if c.keyCheck = g.keys.Open(); c.keyCheck == nil {
		return http.StatusOK
	}
	c.keyCheck.WillRetry, c.keyCheck.Remote = c.wait.mayWait, true
	if proxied != nil {
		c.keyCheck.HoldFor = keycheck.RenewedTTL
	}
	if c.bill.ReportTo(c.keyCheck); c.model.On() {
		c.model.ReportTo(c.keyCheck)
	}
	if c.keyCheck.AddRequest(&c.Parsed, g.keyTenant(c)); c.Exempt {
		c.keyCheck.KeepOnly(policy.Priced)
	}
	if c.model.On() && !c.model.HasPrices(&c.Request, c.keyCheck) {
		return http.StatusForbidden
	}
	if proxied != nil {
		g.prepareStatusWait(c)
	}
	if c.keyCheck.ProbeOnly = g.yields(c); c.keyCheck.Pay(ctx) {
		// A check is refunded after its response. A proxied request must not be, because a client
		// could then get the backend's work for free.
		if proxied != nil && c.keyCheck.Late() && httpserver.Abandoned(ctx) {
			c.keyCheck.Finish(false)
			c.Parsed.Problem = "the client closed the connection before the request was decided"
			return http.StatusBadRequest
		}
		return http.StatusOK
	}
	c.keyRefused = true
	binding := c.keyCheck.Result()
	if binding.Limit.Cause == cause.BadKey {
		g.counters.malformed.Add(1)
		c.Parsed.Problem = binding.Problem
		return http.StatusBadRequest
	}
	c.budgetWaitsLonger = g.biller.RefusesLonger(&c.bill, &c.Parsed, charging.Choice{Charges: c.choice.Charges, Order: c.Backends.Eligible}, &binding)
	return http.StatusTooManyRequests
}

// refundUndelivered refunds the keys of an admitted check whose proxy has given up, and may have sent
// the check to another node. Call it after the response is written.
func (g *Gate) refundUndelivered(w http.ResponseWriter, r *http.Request, c *call) {
	if c.verdict != http.StatusOK || c.keyCheck.Empty() || !c.viaServeAsk && !g.isCheck(r) {
		return
	}
	if httpserver.Send(w); c.keyCheck.Late() && httpserver.Undelivered(r.Context(), w) {
		c.keyCheck.Finish(false)
	}
}

// keyTenant returns the request's tenant as key limits need it: either the tenant's name, or the
// header to read the name from. The request must not be exempt from limits, unless it has a tracker.
func (g *Gate) keyTenant(c *call) keycheck.Tenant {
	source := g.tenantSource(c)
	switch {
	case c.Parsed.Team != "":
		return keycheck.Tenant{Name: c.Parsed.Team}
	case source == nil:
		return c.bill.KeyTenant()
	case source.Client:
		return keycheck.Tenant{Name: c.Parsed.ClientName()}
	}
	return keycheck.Tenant{Header: source.Header}
}

// billHasOutcome reports whether the response headers may describe the request's budgets. They may
// not if the request has no budget charges, or if a key limit refused it and no budget requires a
// longer wait.
func (c *call) billHasOutcome() bool { return (!c.keyRefused || c.budgetWaitsLonger) && !c.bill.Free() }
