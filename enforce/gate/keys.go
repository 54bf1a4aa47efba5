package gate

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
)

// payKeys makes the request's keys pay, and returns the status that stands for the result.
func (g *Gate) payKeys(ctx context.Context, c *call) (status int) {
	if c.exempt {
		return http.StatusOK
	}
	if c.tab = g.keys.Open(); c.tab == nil {
		return http.StatusOK
	}
	c.tab.Waits = c.wait.hopeful
	c.till.ShowTo(c.tab)
	c.bill.ShowTo(c.tab)
	c.tab.AddRequest(&c.request, g.keyTenant(c))
	if !c.priced(c.till.Lacks(c.tab)) {
		return http.StatusForbidden
	}
	if c.tab.Yields = g.yields(c); c.tab.Pay(ctx) {
		return http.StatusOK
	}
	c.keyRefused = true
	told := c.tab.Told()
	if told.Limit.Cause == cause.BadKey {
		g.tally.malformed.Add(1)
		c.request.Problem = told.Problem
		return http.StatusBadRequest
	}
	c.outlasted = g.biller.Outlasts(&c.bill, &c.request, charging.Choice{Own: c.among.Own, Order: c.way.open}, &told)
	return http.StatusTooManyRequests
}

// keyTenant returns where key limits find the tenant of a request that is not exempt.
func (g *Gate) keyTenant(c *call) keycheck.Tenant {
	source := g.tenantSource(c)
	switch {
	case c.request.Team != "":
		return keycheck.Tenant{Name: c.request.Team}
	case source == nil:
		return c.bill.KeyTenant()
	case source.Client:
		return keycheck.Tenant{Name: c.request.ClientName()}
	}
	return keycheck.Tenant{Header: source.Header}
}

// billSpeaks reports whether the bill has an outcome that the client may be told.
func (c *call) billSpeaks() bool { return (!c.keyRefused || c.outlasted) && !c.bill.Free() }
