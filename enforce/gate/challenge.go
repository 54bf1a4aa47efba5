package gate

import (
	"net/http"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
)

// A navigation gets the challenge in place of a refusal if a clearance would avoid every limit that
// refused it. While its class is overloaded, it is refused even if a token is free, because the page
// would otherwise arrive without most of its images. Package keycheck does both for key limits, and
// this file for budgets.

// findOverload marks a navigation whose class is overloaded, if a clearance would take it out of that
// class. Such a request does not wait.
func (s *ruleSet) findOverload(c *call) {
	if !c.bill.Overloaded(s.deps.Now) {
		return
	}
	if cleared, allowed := s.chargesIfCleared(c); allowed {
		if at := c.bill.AvoidableOverload(s.deps.Now(), cleared); at >= 0 {
			c.visitor.overloaded, c.visitor.overloadedAt = true, int32(at)
			c.wait.set(-1)
		}
	}
}

// chargesIfCleared returns the charges that the request would have with a clearance.
func (s *ruleSet) chargesIfCleared(c *call) (charges []charging.Charge, allowed bool) {
	return s.chargesWith(c, 1)
}

// chargesWith returns the charges that the request would have with the given clearance, or with none for 0.
func (s *ruleSet) chargesWith(c *call, clearance uint64) (charges []charging.Charge, allowed bool) {
	other := call{Request: incoming.Request{Parsed: c.Parsed}, hypothetical: true}
	other.Parsed.Clearance = clearance
	charges = s.chargesFor(&other)
	return charges, !other.Denied
}

// refuseOverloaded refuses a request that findOverload has marked, after its keys were charged.
func (a *admitter) refuseOverloaded(c *call) (status int) {
	a.biller.RefuseOverloaded(&c.bill, int(c.visitor.overloadedAt))
	c.keyCheck.Finish(false)
	return http.StatusTooManyRequests
}

// keysChallenge reports whether key limits have refused the request, and a clearance would avoid them.
func (c *call) keysChallenge() bool {
	return c.visitor.mayChallenge && c.keyRefused && c.keyCheck.Outcome().ClearanceHelps()
}

// challenges reports whether a refused request gets the challenge.
func (s *ruleSet) challenges(c *call) bool {
	switch {
	case !c.visitor.mayChallenge, c.keyRefused && !c.keysChallenge():
		return false
	case c.keyRefused && !c.budgetWaitsLonger, !c.keyRefused && c.visitor.overloaded:
		return true
	}
	cleared, allowed := s.chargesIfCleared(c)
	return allowed && c.bill.RefusalAvoidable(cleared)
}
