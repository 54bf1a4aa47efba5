package gate

import (
	"context"
	"net/http"
	"slices"

	"github.com/subak-io/subak/enforce/internal/keycheck"
)

// payUncleared gives a cleared request that its key limits have refused a second attempt without its
// clearance, so that a clearance does not make service worse. If that fails too, the first refusal
// stands: the visitor is not challenged again, and a queued request tries both ways each time.
func (a *admitter) payUncleared(ctx context.Context, c *call, proxied *http.Request) (paid bool) {
	var second *keycheck.Check
	if c.keyCheck.Outcome().MayPayUncleared(&c.Parsed) && a.rules.ignoresClearance(c) {
		uncleared := *c
		uncleared.Parsed.Clearance = 0
		uncleared.visitor.paysUncleared = true
		paid = a.payKeys(ctx, &uncleared, proxied) == http.StatusOK
		second = uncleared.keyCheck
	}
	if paid {
		c.keyCheck.Close()
		c.keyCheck = second
		return true
	}
	c.keyCheck.Waiter().KeepRefusal(second)
	second.Close()
	return false
}

// ignoresClearance reports whether a cleared request would pay the same budgets without its clearance.
// Otherwise the limit that has refused it also protects a budget's class.
func (s *ruleSet) ignoresClearance(c *call) bool {
	with, _ := s.chargesWith(c, c.Parsed.Clearance)
	without, allowed := s.chargesWith(c, 0)
	return allowed && slices.Equal(with, without)
}
