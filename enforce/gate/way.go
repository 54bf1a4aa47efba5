package gate

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// BackendBudgets are what a request pays only if it goes to one backend.
type BackendBudgets struct {
	Target  Target // may be zero
	Charges []Charge
}

// way is the backends that the requests of one rule go to.
type way struct {
	proxy   *proxy.Proxy
	several bool
	tenant  charging.TenantSource // of the rule, or else of the listener
	// own has the charges of each backend, and is nil if none has any.
	own [][]charging.Charge
	// open are the backends whose budgets are all in force. The others get no request that must pay.
	open []int
	// pool stands for all their budgets in the queue.
	pool uint64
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

// compileWays makes the way of each rule, and last that of the default.
func (g *Gate) compileWays() error {
	var errs []error
	for _, r := range append(slices.Clone(g.cfg.Rules), Rule{}) {
		backends, tenant := g.cfg.backendsOf(&r), cmp.Or(r.Tenant, g.cfg.Tenant)
		w := way{several: len(backends) > 1, tenant: tenant.canonical()}
		for i := 0; haveBudgets(backends) && i < len(backends); i++ {
			b := cmp.Or(backends[i].Budgets, &BackendBudgets{})
			own, err := g.compileCharges(b.Target, b.Charges, tenant)
			if w.own, errs = append(w.own, own), append(errs, err); own != nil {
				w.open = append(w.open, i)
			}
			for _, c := range own {
				w.pool += xxhash.Sum64String(c.To.Budget + "/" + c.To.Name)
			}
		}
		g.ways, g.readsModels = append(g.ways, w), g.readsModels || r.Match.Model != ""
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("budgets of backends: %w", err)
	}
	return nil
}

// connect gives each way its proxy, once that is renewed.
func connect(ways []way, rules []Rule, listeners *proxy.Proxy) {
	group := 0
	for i := range ways {
		if ways[i].proxy = listeners; i < len(rules) && len(rules[i].Backends) > 0 {
			ways[i].proxy = listeners.Group(group)
			group++
		}
	}
}

// paysBackend reports whether the call's backend is chosen by its budgets.
func (c *call) paysBackend() bool { return c.among.Own != nil }

// writeBill writes the bill of a proxied request. Until it is paid, any open backend stands for all.
func (g *Gate) writeBill(c *call, charges []charging.Charge) {
	g.biller.Write(&c.bill, &c.request, charges)
	if c.way.own == nil || c.exempt || g.freePreflight(&c.request) || g.denies(c) {
		return
	}
	if len(c.way.open) == 0 {
		c.problem = errNoBudget
		return
	}
	c.among.Own = c.way.own
	g.biller.Aim(&c.bill, &c.request, c.way.own[c.way.open[0]])
}

// pay makes the charges of the bill, with those of a backend that has room.
func (c *call) pay(biller *charging.Biller, proxied *http.Request) (admitted bool) {
	if !c.paysBackend() {
		c.measurement, admitted = biller.Pay(&c.bill, proxied)
		return admitted
	}
	among := c.among
	if among.Order == nil {
		if among.Order = c.way.opened(c.way.proxy.Order(proxied, &c.request)); len(among.Order) == 0 {
			among.Order = c.way.open
		}
	}
	c.measurement, c.chosen, admitted = biller.PayAtOne(&c.bill, &c.request, proxied, among)
	return admitted
}

func (w *way) opened(backends []int) []int {
	return slices.DeleteFunc(backends, func(i int) bool { return !slices.Contains(w.open, i) })
}

func (c *call) options(r *http.Request) proxy.Call {
	o := proxy.Call{Seat: c.seat, Body: c.body, Failover: c.failsOver(), Cuttable: c.measurement != nil || c.paysBackend()}
	o.Repeatable = o.Failover && c.way.several && llm.Repeatable(r, c.request.Ask, c.body.Bytes())
	return o
}

// failsOver reports whether the call may go to another backend although one has answered it.
func (c *call) failsOver() bool {
	ask := c.request.Ask
	return c.paysBackend() || c.way.several && ask != nil && !ask.Free && (ask.API != llm.Other || ask.Model != "")
}

// send returns the first answer that is no failure, or else the last. Backends without budgets of
// their own are the proxy's to choose.
func (g *Gate) send(w http.ResponseWriter, r *http.Request, c *call, x *proxy.Exchange) (*http.Response, *proxy.Problem) {
	for moved := false; ; moved = true {
		if c.paysBackend() {
			x.Aim(c.chosen)
		}
		c.measurement.Begin(x, r.URL.Path)
		c.watch = c.bill.Watch(c.watch, x, &c.request, moved)
		res, problem := x.Send()
		if c.measurement.Withdraws(res) {
			res, problem = x.Send()
		}
		if c.paysBackend() {
			c.bill.BackendAnswered(c.watch, res, g.deps.Now)
		}
		if !c.paysBackend() || !g.move(w, r, c, x, res) {
			c.bill.Answered(c.watch, res, g.deps.Now)
			return res, problem
		}
	}
}

// move admits a call at another backend if its last has failed, and reports whether it has. The
// call pays that backend's charges only, and may use the rest of its wait for them.
func (g *Gate) move(w http.ResponseWriter, r *http.Request, c *call, x *proxy.Exchange, res *http.Response) bool {
	others := c.way.opened(x.Others())
	if len(others) == 0 {
		return false
	}
	next := call{
		request: c.request, body: c.body, bodyRead: true, way: c.way, ruled: true, exempt: true,
		among: charging.Choice{Own: c.way.own, Order: others}, wait: waiting{most: max(c.wait.most-c.wait.took, 0)},
	}
	next.bill.NoRepeat()
	g.biller.Aim(&next.bill, &next.request, c.way.own[others[0]])
	c.leaveSeat()
	g.admit(w, r, &next)
	if c.seat, c.wait.took = next.seat, c.wait.took+next.wait.took; next.verdict != http.StatusOK {
		return false
	}
	failure := charging.Failure{Status: x.Failure(), Sent: x.Sent()}
	if res != nil {
		failure.Header = res.Header
	}
	c.measurement, c.chosen = c.bill.Move(c.measurement, failure, &next.bill, next.measurement), next.chosen
	c.measurement.Share(nil, c.till) // it may be the first that the call has
	return x.Again()                 // Others has held the body
}

func (c *Config) validateWays(bad func(field, format string, args ...any)) {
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
	if chosen && (len(c.Backends) == 0 || c.Check.Enabled || c.Steering != nil || c.Concurrency.PerBackend > 0) {
		bad("backends", "those of rules, and those with budgets, need a listener that has backends and no check, steering or concurrency.per_backend")
	}
}
