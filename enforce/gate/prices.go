package gate

import (
	"net/http"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// prices returns the current price list, or nil.
func (g *Gate) prices() *pricing.List {
	if g.deps.Prices == nil {
		return nil
	}
	return g.deps.Prices.Load()
}

// openCostMeter sets c.costMeter, which prices the model tokens of a request, if those tokens will
// be measured. It returns false, and sets c.Problem, if a required price is missing.
func (g *Gate) openCostMeter(c *call, charges []charging.Charge) bool {
	if g.deps.Spending == nil || c.tracker != nil || c.Parsed.Problem != "" || c.Exempt || c.Denied || !c.countsTokens(charges) {
		return true
	}
	var err error
	c.costMeter, err = modelcall.NewCostMeter(g.deps.Spending, g.prices(), &c.Parsed)
	return c.checkPrice(err)
}

// checkPrice returns true if missing is nil. Otherwise it stores that missing-price error in
// c.Problem with status 403, which no SDK retries.
func (c *call) checkPrice(missing error) bool {
	if missing != nil {
		c.Problem = &proxy.Problem{Status: http.StatusForbidden, Detail: missing.Error()}
	}
	return missing == nil
}
