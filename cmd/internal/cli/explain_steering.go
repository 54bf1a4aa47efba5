package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/internal/model/api"
)

// routesExplanation explains how one node splits a listener's requests among the backends.
type routesExplanation struct {
	Listener string           `json:"listener"`
	Node     string           `json:"node"`
	Rate     float64          `json:"rate"`
	Routes   []explainedRoute `json:"routes"`
	Words    []string         `json:"words"`
}

// explainedRoute describes the route from a node to one backend. Times are in milliseconds, and are
// -1 if the route is down.
type explainedRoute struct {
	Backend string  `json:"backend"`
	Load    float64 `json:"load"`
	Latency float64 `json:"latency_ms"`
	Price   float64 `json:"price_ms"`
	Cost    float64 `json:"cost_ms"`
}

// minUsedFraction is the minimum fraction of a node's requests that a route must carry to count as
// used. A smaller fraction is only probe traffic that measures the route's latency.
const minUsedFraction = 0.02

// namesListener reports whether name refers to a listener with steering and not also to a budget.
func namesListener(ctx context.Context, c *api.Client, name string) bool {
	s, err := c.Page(ctx, api.PageQuery{Budget: name})
	return err == nil && s.Budget(name) == nil &&
		slices.ContainsFunc(s.Steering, func(l api.SteeredListener) bool { return l.Name == name })
}

func (a *nodeCommand) explainSteering(ctx context.Context, c *api.Client, listener, backend, node string) error {
	s, err := c.Steering(ctx)
	if err != nil {
		return err
	}
	if len(s.Listeners) == 0 {
		return &failure{exitRefused, errors.New("no listener of this node steers"), "add steering: price to a listener, and a capacity to each of its backends"}
	}
	at, err := findNamed("steered listener", listener, s.Listeners, func(l api.SteeredListener) string { return l.Name })
	if err != nil {
		return err
	}
	l := &s.Listeners[at]
	if at, err = findNamed("live, steering node", cmp.Or(node, s.Node), l.Nodes, func(n api.SteeringNode) string { return n.Name }); err != nil {
		return err
	}
	from := &l.Nodes[at]
	j := floats.MaxIdx(from.Load)
	if backend != "" {
		if j, err = findNamed("backend", backend, l.Backends, func(b api.SteeredBackend) string { return b.Name }); err != nil {
			return err
		}
	}
	e := explainRoutes(l, from, j)
	return a.show(e, e.page(l))
}

func findNamed[T any](what, name string, all []T, nameOf func(T) string) (int, error) {
	var names []string
	for _, x := range all {
		names = append(names, nameOf(x))
	}
	if at := slices.Index(names, name); at >= 0 {
		return at, nil
	}
	return 0, &failure{exitRefused, fmt.Errorf("there is no %s %q", what, name), "name one of " + list(names)}
}

// explainRoutes lists all routes of the node from, and explains how much traffic that node sends to
// backend j.
func explainRoutes(l *api.SteeredListener, from *api.SteeringNode, j int) *routesExplanation {
	e := &routesExplanation{Listener: l.Name, Node: from.Name, Rate: floats.Sum(from.Load)}
	for k, b := range l.Backends {
		r := explainedRoute{Backend: b.Name, Load: from.Load[k], Latency: from.LatencyMillis[k], Price: b.PriceMillis, Cost: -1}
		if r.Latency >= 0 && r.Price >= 0 {
			r.Cost = r.Latency + r.Price
		}
		e.Routes = append(e.Routes, r)
	}
	e.compare(l, j)
	for _, b := range l.Backends {
		if b.Problem != "" {
			e.addLine("Backend %s %s.", b.Name, b.Problem)
		}
		if b.Reports {
			e.addLine("The price of %s follows the utilization that it reports.", b.Name)
		}
		if b.PenaltyMillis > 0 {
			e.addLine("The latency of %s includes its penalty of %s.", b.Name, millis(b.PenaltyMillis))
		}
	}
	if l.Reachable < 1 {
		e.addLine("%s of each backend is reserved for nodes that are not live.", percent(1-l.Reachable, 1))
	}
	return e
}

func (e *routesExplanation) addLine(format string, args ...any) {
	e.Words = append(e.Words, fmt.Sprintf(format, args...))
}

// compare adds sentences that compare route j with the cheapest other route.
func (e *routesExplanation) compare(l *api.SteeredListener, j int) {
	r, k := e.Routes[j], -1
	for i, other := range e.Routes {
		usable := other.Cost >= 0 // a backend that is down or failing has a negative cost
		cheapestSoFar := k < 0 || other.Cost < e.Routes[k].Cost
		if i != j && usable && cheapestSoFar {
			k = i
		}
	}
	switch {
	case r.Cost < 0:
		e.addLine("%s sends nothing to %s, which is down or failing as seen from there.", e.Node, r.Backend)
		return
	case k < 0:
		e.addLine("%s is the only backend that %s can use.", r.Backend, e.Node)
		return
	case e.Rate == 0:
		e.addLine("%s has no traffic. Its next request will take the route with the lowest cost.", e.Node)
		return
	}
	other, sends := e.Routes[k], fmt.Sprintf("%s sends %s to %s", e.Node, percent(r.Load, e.Rate), r.Backend)
	switch gap := r.Cost - other.Cost; {
	case r.Load < minUsedFraction*e.Rate && gap > 0:
		e.addLine("%s, only to measure the route: it costs %s more than %s.", sends, millis(gap), other.Backend)
		e.addLine("It would send more if %s were that much closer, or %s.", r.Backend, tippingPoint(&l.Backends[k], gap))
	case other.Load < minUsedFraction*e.Rate && gap < 0:
		e.addLine("%s, which costs %s less than the next best, %s.", sends, millis(-gap), other.Backend)
		e.addLine("It would send less if %s were that much closer, or %s.", other.Backend, tippingPoint(&l.Backends[j], -gap))
	default:
		if r.Latency > other.Latency {
			r, other = other, r
			j = k
		}
		e.addLine("%s. %s is %s closer than %s, but at %s utilization its price is %s, against %s.", sends,
			r.Backend, millis(other.Latency-r.Latency), other.Backend, percent(l.Backends[j].Utilization, 1), millis(r.Price), millis(other.Price))
		e.addLine("Traffic moves until both routes cost the same. More capacity or less load at %s would move it there.", r.Backend)
	}
}

// tippingPoint describes the load at which a backend's price (the delay that one more request adds
// to all its requests) would be higher by rise milliseconds.
func tippingPoint(b *api.SteeredBackend, rise float64) string {
	load := steer.Backend{Capacity: b.Capacity, Queue: b.QueueMillis / 1000}.LoadAt((b.PriceMillis + rise) / 1000)
	load = min(load, steer.AllowedUtilization*b.Capacity) - b.OtherLoad
	return fmt.Sprintf("if the load of %s rose from %s to %s", b.Name, rate(b.Load, "/s"), rate(load, "/s"))
}

func (e *routesExplanation) page(l *api.SteeredListener) *page {
	p := newPage("%s on %s: %s, steered by %s", e.Listener, e.Node, rate(e.Rate, "/s"), l.Method)
	var rows [][]string
	for j, r := range e.Routes {
		rows = append(rows, append(backendCells(&l.Backends[j]), millis(r.Latency), millis(r.Cost), percent(r.Load, e.Rate)))
	}
	p.table("  ", []string{"backend", ">load", ">capacity", ">used", ">price", ">+ latency", ">= cost", ">gets"}, rows)
	p.lines("  ", e.Words)
	p.line("  A price is the delay that one more request adds to all requests at that backend.")
	return p
}

func backendCells(b *api.SteeredBackend) []string {
	return []string{b.Name, rate(b.Load, "/s"), rate(b.Capacity, "/s"), percent(b.Utilization, 1), millis(b.PriceMillis)}
}

// steeringPart adds the steered listeners to the status page.
func steeringPart(p *page, listeners []api.SteeredListener) {
	for _, l := range listeners {
		p.line("")
		p.line("%s %s: steered by %s, its backends can take %s", p.heading("listener"), l.Name, l.Method, rate(l.Admissible, "/s"))
		var rows [][]string
		for _, b := range l.Backends {
			rows = append(rows, append(backendCells(&b), yesNo(b.Up), percent(b.Weight, 1)))
		}
		p.table("  ", []string{"backend", ">load", ">capacity", ">used", ">price", "up", ">weight here"}, rows)
	}
}
