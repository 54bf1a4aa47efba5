package gate

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
)

// BackendBudgets are the charges that a request pays only if it goes to a particular backend.
type BackendBudgets struct {
	Target  Target // may be zero
	Charges []Charge
}

var errNoBudget = &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "the budgets of the backends are not in force; try again later", Retry: true}

func haveBudgets(backends []Backend) bool {
	return slices.ContainsFunc(backends, func(b Backend) bool { return b.Budgets != nil })
}

func (c *Config) backendsOf(r *Rule) []Backend {
	if len(r.Backends) > 0 {
		return r.Backends
	}
	return c.Backends
}

// compileBackendSets builds one backend set per rule, followed by one for the default.
func (s *ruleSet) compileBackendSets() error {
	var errs []error
	for _, r := range append(slices.Clone(s.cfg.Rules), Rule{}) {
		backends, tenant := s.cfg.backendsOf(&r), cmp.Or(r.Tenant, s.cfg.Tenant)
		w := charging.BackendSet{Several: len(backends) > 1, Tenant: tenant.Canonical()}
		w.Accounts = w.Several && s.cfg.style() == answer.WithError && slices.ContainsFunc(backends, func(b Backend) bool { return b.SetHeaders != nil })
		w.Deployments = deploymentsOf(backends)
		for i := 0; haveBudgets(backends) && i < len(backends); i++ {
			b := cmp.Or(backends[i].Budgets, &BackendBudgets{})
			own, err := s.compileCharges(b.Target, b.Charges, tenant)
			w.Charges = append(w.Charges, own)
			errs = append(errs, err)
			if own != nil {
				w.Eligible = append(w.Eligible, i)
			}
			for _, c := range own {
				w.PoolID += xxhash.Sum64String(c.To.Budget + "/" + c.To.Name)
			}
		}
		s.backendSets = append(s.backendSets, w)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("budgets of backends: %w", err)
	}
	return nil
}

// attachProxies gives each backend set the proxy that sends its requests: the rule's own if the
// rule lists backends, and otherwise the listener's. Call it after Proxy.Renew.
//
// Each rule's proxy tracks the health of its backends separately.
func attachProxies(sets []charging.BackendSet, rules []Rule, listeners *proxy.Proxy) {
	group := 0
	for i := range sets {
		sets[i].Proxy = listeners
		if i < len(rules) && len(rules[i].Backends) > 0 {
			sets[i].Proxy = listeners.Group(group)
			group++
		}
	}
}

// paysBackend reports whether the request's backends have their own budgets. If so, the free
// capacity in those budgets determines which backend gets the request.
func (c *call) paysBackend() bool { return c.choice.Charges != nil }

// writeBill fills in the bill (the list of charges) of a proxied request. Until a backend is
// chosen, the charges of the first eligible backend serve as a placeholder.
func (s *ruleSet) writeBill(c *call, charges []charging.Charge) {
	s.biller.Prepare(&c.bill, &c.Parsed, charges)
	if c.Backends.Charges == nil || c.Exempt || s.freePreflight(&c.Parsed) || c.Denied {
		return
	}
	if index, pinned := c.Placement.Pinned(); len(c.Backends.Eligible) == 0 || pinned && !slices.Contains(c.Backends.Eligible, index) {
		c.Problem = errNoBudget
		return
	}
	c.choice.Charges = c.Backends.Charges
	s.biller.SetBackend(&c.bill, &c.Parsed, c.Backends.Charges[c.Backends.Eligible[0]])
}

// pay charges the request to its budgets. If the backends have their own budgets, pay also chooses
// and charges the first backend that has capacity.
func (c *call) pay(biller *charging.Biller, proxied *http.Request) (admitted bool) {
	if !c.paysBackend() {
		c.measurement, admitted = biller.Pay(&c.bill, proxied)
		return admitted
	}
	among := c.choice
	among.AwaitFirst = time.Until(c.PreferUntil) > 0
	if among.Order == nil {
		if among.Order = c.Backends.FilterEligible(c.Backends.Proxy.Order(proxied, &c.Parsed, c.Placement)); len(among.Order) == 0 {
			among.Order = c.Backends.Eligible
		}
		if c.NoOverflow {
			among.Order = among.Order[:1]
		}
	}
	c.measurement, c.chosen, admitted = biller.PayFirstAvailable(&c.bill, &c.Parsed, proxied, among)
	return admitted
}

func (c *call) options() proxy.Call {
	return proxy.Call{Seat: c.seat, Body: c.Body, Placement: c.Placement, Failover: c.paysBackend(), Cuttable: c.measurement != nil || c.paysBackend()}
}

// send forwards the request, and returns the first successful response or else the last failure. If
// the backends have their own budgets, send itself fails over between them. Otherwise the proxy
// chooses the backends.
func (g *Gate) send(w http.ResponseWriter, r *http.Request, c *call, x *proxy.Exchange) (*http.Response, *proxy.Problem) {
	for moved := false; ; moved = true {
		if c.paysBackend() {
			x.Aim(c.chosen)
		}
		c.measurement.Begin(x, r.URL.Path)
		if !moved && c.wait.took > 0 && httpserver.LeftQueue(r.Context()) { // too recently for the queue to notice
			c.verdict = 0
			c.keyCheck.Waive()
			return nil, errLeftQueue
		}
		c.watch = c.bill.Watch(c.watch, x, &c.Parsed, moved)
		res, problem := x.Send()
		if c.measurement.RetryWithoutUsageOption(res) {
			res, problem = x.Send()
		}
		var others []int
		if c.paysBackend() {
			c.bill.OnBackendResponse(c.watch, res, g.deps.Now)
			others = c.Backends.FilterEligible(x.Others())
		}
		if len(others) == 0 || !g.failOver(w, r, c, x, res, others) {
			c.bill.OnResponse(c.watch, res, g.deps.Now)
			if len(others) > 0 {
				x.OthersAreFull()
			}
			return res, problem
		}
	}
}

// failOver tries to admit a request at another backend after the previous backend has failed, and
// reports whether the request was admitted. Only the new backend's budgets are charged. The request
// may wait for their capacity for the rest of its allowed wait time.
func (g *Gate) failOver(w http.ResponseWriter, r *http.Request, c *call, x *proxy.Exchange, res *http.Response, others []int) bool {
	next := call{
		Request: incoming.Request{Parsed: c.Parsed, Body: c.Body, BodyRead: true, Backends: c.Backends, Exempt: true}, matchedRule: true, failingOver: true,
		choice: charging.Choice{Charges: c.Backends.Charges, Order: others}, wait: waitState{limit: max(c.wait.limit-c.wait.took, 0), never: c.wait.never || c.wait.took > 0},
	}
	next.bill.Model = c.bill.Model
	next.bill.NoRepeat()
	g.biller.SetBackend(&next.bill, &next.Parsed, c.Backends.Charges[others[0]])
	c.releaseSeat()
	g.admitter.admit(w, r, &next)
	c.seat, c.wait.took = next.seat, c.wait.took+next.wait.took
	if next.verdict != http.StatusOK {
		return false
	}
	failure := charging.Failure{Status: x.Failure(), Sent: x.Sent(), Connected: x.Connected()}
	if res != nil {
		failure.Header = res.Header
	}
	c.measurement, c.chosen = c.bill.Move(c.measurement, failure, &next.bill, next.measurement), next.chosen
	return x.Again() // cannot fail, because x.Others has kept the request body for resending
}

func (c *Config) validateBackendSets(bad func(field, format string, args ...any)) {
	chosen := haveBudgets(c.Backends)
	for i, r := range c.Rules {
		for j, b := range r.Backends {
			if err := b.validate(); err != nil {
				bad(fmt.Sprintf("rules[%d].backends[%d]", i, j), "%v", err)
			}
		}
		if r.Match.Model != "" && c.Check.Enabled {
			bad(fmt.Sprintf("rules[%d].match.model", i), "a check sees no body")
		}
		chosen = chosen || len(r.Backends) > 0
	}
	isPlainProxy := len(c.Backends) > 0 && !c.Check.Enabled && c.Steering == nil && c.Concurrency.PerBackend <= 0
	if chosen && !isPlainProxy {
		bad("backends", "those of rules, and those with budgets, need a listener that has backends and no check, steering or concurrency.per_backend")
	}
}

// Routes returns the gate's routing table, or nil without steering.
func (g *Gate) Routes() *route.Table {
	if g.cfg.Steering == nil {
		return nil
	}
	return g.cfg.Steering.Table
}
