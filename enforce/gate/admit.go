package gate

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
)

// admitter decides whether a matched request may pass, and charges it. wait.go and queued.go have
// the part that lets a refused request wait.
type admitter struct {
	rules    *ruleSet
	keys     *keycheck.Checker
	biller   *charging.Biller
	proxy    *proxy.Proxy
	queue    *queue.Queue
	counters *counters
	now      func() int64

	tenantByClient bool // the listener or some rule identifies tenants by client address
	forwarding     forwarding.Watch
}

// admit decides a proxied request. It stores the result in c.verdict, or in c.Problem if the
// request got no concurrency slot.
func (a *admitter) admit(w http.ResponseWriter, r *http.Request, c *call) {
	a.admitOnce(r, c, a.firstAttempt(r, c))
	if c.refusedProvisionally() {
		a.waitAfterRefusal(w, r, c)
	}
}

// admitOnce makes one admission attempt. It takes a concurrency slot (seat) first, so a request
// that gets no slot is not charged. Then it charges the key limits and the budgets. If one of them
// refuses, the slot is released, and the caller may try again.
func (a *admitter) admitOnce(r *http.Request, c *call, attempt keycheck.Attempt) {
	c.setAttempt(attempt)
	c.keyCheck.Close()
	c.keyCheck = nil
	c.keyRefused = false
	c.budgetWaitsLonger = false
	c.verdict = 0
	if c.visitor.overloaded { // it needs no slot, and must get its challenge even if none is free
		c.verdict = a.decide(r.Context(), c, r)
		return
	}
	tenant, class, classes := c.bill.Rank()
	if c.Parsed.Problem == "" && !c.failingOver {
		if c.Problem = c.Backends.Proxy.CheckSlots(class); c.Problem != nil {
			return
		}
	}
	if a.proxy.HasSeats() && c.Parsed.Problem == "" {
		if source := a.rules.tenantSource(c); source != nil { // concurrency.per_tenant applies without a budget too
			tenant = a.biller.TenantOf(&c.Parsed, source)
		}
		c.seat, c.Problem = a.proxy.TakeSeat(r.Context(), tenant, class, classes)
		if c.Problem == nil && c.seat.Waited() && httpserver.LeftQueue(r.Context()) {
			c.releaseSeat()
			c.Problem = errLeftQueue
		}
		if c.Problem != nil {
			return
		}
	}
	if c.verdict = a.decide(r.Context(), c, r); c.verdict != http.StatusOK {
		c.releaseSeat()
	}
}

// decide admits or refuses a request, and returns the result as an HTTP status. proxied is nil for
// a forward-auth check.
func (a *admitter) decide(ctx context.Context, c *call, proxied *http.Request) (status int) {
	if c.Parsed.Problem != "" {
		a.counters.malformed.Add(1)
		return http.StatusBadRequest
	}
	if a.rules.freePreflight(&c.Parsed) {
		a.counters.preflights.Add(1)
		c.bill = charging.Bill{}
		return http.StatusOK
	}
	if c.Denied {
		a.counters.unknown.Add(1)
		c.bill = charging.Bill{}
		return http.StatusForbidden
	}
	status = a.payKeys(ctx, c, proxied) // before the budgets, so that a request refused by a key limit does not count as demand
	a.watchForwarding(c)
	if !c.matchedRule && !c.wait.attempt.IsRetry() && !a.hasOnlyKeyLimits(c) {
		a.counters.unknown.Add(1)
	}
	if status != http.StatusOK {
		return status
	}
	if c.visitor.overloaded {
		return a.refuseOverloaded(c)
	}
	// If other requests are already queued for the same limits, refuse this one provisionally so
	// that it queues behind them. If the request has key limits, payKeys has already made that
	// decision.
	if c.keyCheck.Waiter().Probed() || c.keyCheck == nil && a.yields(c) {
		a.biller.Check(&c.bill)
		return http.StatusTooManyRequests
	}
	if c.keyCheck != nil && proxied != nil && !a.takeDomainSlots(c, proxied) {
		c.keyCheck.Finish(false)
		return http.StatusServiceUnavailable
	}
	admitted := a.payOrFetch(ctx, c, proxied)
	c.keyCheck.Finish(admitted)
	if !admitted {
		c.slots.Release()
		return http.StatusTooManyRequests
	}
	if !c.model.Background {
		c.measurement.AttachKeys(c.keyCheck)
	}
	return http.StatusOK
}

// hasOnlyKeyLimits reports whether key limits check the request at a listener without rules. Such a
// request is not expected to match a rule.
func (a *admitter) hasOnlyKeyLimits(c *call) bool {
	return a.rules.patterns.Len() == 0 && c.keyCheck != nil
}

// payKeys charges the request's key limits, and returns the result as an HTTP status. proxied is
// nil for a forward-auth check.
func (a *admitter) payKeys(ctx context.Context, c *call, proxied *http.Request) (status int) {
	if !a.addKeys(c, proxied) {
		if c.Parsed.Problem != "" {
			a.counters.malformed.Add(1)
			return http.StatusBadRequest
		}
		return http.StatusOK
	}
	if c.model.On() && !c.model.HasPrices(&c.Request, c.keyCheck) {
		return http.StatusForbidden
	}
	if proxied != nil && !a.domainHasRoom(c) {
		return http.StatusServiceUnavailable
	}
	if proxied != nil {
		a.refineAttempt(c)
	}
	attempt := c.wait.attempt
	// A probe does not show whether a class is flooded, and a navigation must not queue for its challenge.
	if a.yields(c) && !c.keyCheck.Clearable() {
		attempt.Kind = keycheck.Probe
	}
	if proxied == nil {
		ctx = context.Background() // a proxy that gives up may admit the request, which must then be charged
	}
	if c.keyCheck.Pay(ctx, attempt) {
		// Refund only a request that certainly reaches no backend. A proxy that has given up on a
		// check may have admitted it.
		if proxied != nil && c.keyCheck.Late() && httpserver.Abandoned(ctx) {
			c.keyCheck.Finish(false)
			c.Parsed.Problem = "the client closed the connection before the request was decided"
			return http.StatusBadRequest
		}
		return http.StatusOK
	}
	if c.Parsed.Clearance != 0 && a.payUncleared(ctx, c, proxied) {
		return http.StatusOK
	}
	c.keyRefused = true
	binding := c.keyCheck.Outcome().Result()
	if binding.Limit.Cause == cause.BadKey {
		a.counters.malformed.Add(1)
		c.Parsed.Problem = binding.Problem
		return http.StatusBadRequest
	}
	c.budgetWaitsLonger = a.biller.RefusesLonger(&c.bill, &c.Parsed, charging.Choice{Charges: c.choice.Charges, Order: c.Backends.Eligible}, &binding)
	return http.StatusTooManyRequests
}

// addKeys opens c.keyCheck, and adds the request's keys. It returns false if no key limit can apply, or
// if one would read an ambiguous path, which then becomes the request's problem.
func (a *admitter) addKeys(c *call, proxied *http.Request) bool {
	if c.Exempt && !c.model.PaidWork {
		return false
	}
	if c.keyCheck = a.keys.Open(); c.keyCheck == nil {
		return false
	}
	if f := &c.Parsed; f.Ambiguity() != "" && c.keyCheck.ReadsPath(f.Hostname) {
		c.keyCheck.Close()
		c.keyCheck, f.Problem = nil, f.Ambiguity()
		return false
	}
	c.keyCheck.Remote = proxied != nil
	c.keyCheck.Until = c.deadline.until
	c.keyCheck.Provisional = c.Parsed.Clearance != 0 || c.visitor.paysUncleared
	c.keyCheck.Counted = c.visitor.paysUncleared
	c.keyCheck.MayChallenge = c.visitor.mayChallenge
	if proxied != nil {
		c.keyCheck.HoldFor = keycheck.RenewedTTL
	}
	c.bill.ReportTo(c.keyCheck)
	if c.model.On() {
		c.model.ReportTo(c.keyCheck)
	}
	c.keyCheck.AddRequest(&c.Parsed, a.rules.keyTenant(c))
	if c.Exempt {
		c.keyCheck.KeepOnly(policy.Priced)
	}
	return true
}

// domainHasRoom sets c.Problem if the request's domain has its share of the slots. The keys must have
// been added. It spares such a request the payment of its keys; takeDomainSlots enforces the share.
func (a *admitter) domainHasRoom(c *call) bool {
	domain, name := c.keyCheck.Domain()
	if domain == 0 || c.failingOver {
		return true
	}
	if _, class, _ := c.bill.Rank(); c.Backends.Proxy.DomainHasRoom(class, domain) {
		return true
	}
	a.refuseDomain(c, name)
	return false
}

// takeDomainSlots takes the slots of a request that has a domain, or sets c.Problem. It comes before the
// budgets, which cannot be refunded.
func (a *admitter) takeDomainSlots(c *call, r *http.Request) bool {
	domain, name := c.keyCheck.Domain()
	if domain == 0 || c.failingOver {
		return true
	}
	_, class, _ := c.bill.Rank()
	c.slots = c.Backends.Proxy.TakeDomainSlots(r, class, domain)
	if !c.slots.Held() {
		a.refuseDomain(c, name)
	}
	return c.slots.Held()
}

func (a *admitter) refuseDomain(c *call, name []byte) {
	c.Problem = c.Backends.Proxy.RefuseDomain(name, c.Parsed.Trusted && len(a.rules.cfg.proxies()) > 0)
}

// billHasOutcome reports whether the response headers may describe the request's budgets. They may
// not if the request has no budget charges, or if a key limit refused it and no budget requires a
// longer wait.
func (c *call) billHasOutcome() bool { return (!c.keyRefused || c.budgetWaitsLonger) && !c.bill.Free() }
