package frontends

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// hostRules compares forward-auth checks at a node that has many host rules with those at a node
// that has one. The requests name the hosts of all rules in turn.
func (b *Bench) hostRules() measure.Case {
	const id = "scale/hosts"
	many := 5000
	if b.Scale.Smoke {
		many = 100
	}
	with := func(name string, rules int) contender {
		return contender{name, func(ctx context.Context, r *harness) (server, error) {
			s, err := r.node(ctx, "", hostsListener(rules))
			s.keys = uint32(rules)
			return s, err
		}}
	}
	t := checkTarget()
	t.Request = bytes.Replace(t.Request, []byte(domain), []byte("www."+placeholder+".example"), 1)
	t.Vary = bytes.Index(t.Request, []byte(placeholder))
	return b.frontendCase(id, fmt.Sprintf("forward-auth: one check among %d host rules and with one, %d connections", many, httpConns), t,
		[]measure.Expectation{atMost(id, fmt.Sprintf("CPU for a check with %d host rules, beside one rule", many), measure.CPU, 1.1)},
		with("many rules", many), with("one rule", 1))
}

// hostsListener returns a second budget, and a listener whose rules are exact hosts and suffixes in
// turn. That budget refuses the requests that match no rule, which fails the batch.
func hostsListener(rules int) string {
	var text strings.Builder
	text.WriteString(`  - {name: unmatched, limit: 1/min}
listeners:
  - name: edge
    listen: LISTEN
    check: {enabled: true}
    trusted_hops: 1
    default: {budget: unmatched}
    rules:
`)
	for i := range rules {
		fmt.Fprintf(&text, "      - {match: {host: \"%s.%08x.example\"}, budget: origin, class: confirmed}\n", [2]string{"www", "*"}[i%2], i)
	}
	return text.String()
}

// One of three nodes gets ten times a budget's limit. The rate is low, so that the work for the
// requests does not hide the work for idle budgets.
const loanedLimit, loanedFlood = 100, 1000

// idleBudgets compares the CPU time of three nodes that lend one budget to a flooded node, with and
// without many idle budgets.
func (b *Bench) idleBudgets() measure.Case {
	const id = "scale/budgets"
	idle := 999
	if b.Scale.Smoke {
		idle = 9
	}
	with := func(name string, idle int) contender {
		return contender{name, func(ctx context.Context, r *harness) (server, error) {
			s, err := threeNodes(ctx, r, budgetsText(idle), 10_000)
			s.addr, _, _ = strings.Cut(s.addr, ",")
			return s, err
		}}
	}
	t, r := checkTarget(), &harness{bench: b}
	t.Empty, t.Refusals = false, true
	t.Conns = 200 // so that requests that wait for tokens do not slow the flood
	contenders := []contender{with("beside idle budgets", idle), with("alone", 0)}
	c := measure.Case{
		ID: id, What: fmt.Sprintf("three nodes: %d checks a second at one, for a budget of %d/s beside %d idle ones", loanedFlood, loanedLimit, idle),
		Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy}, RoundsDivisor: 2, Open: r.opener(t, contenders...),
		Expectations: []measure.Expectation{atMost(id, fmt.Sprintf("CPU of all nodes for one flooded budget beside %d idle ones, over that budget alone", idle), measure.Busy, 1.5)},
	}
	for i, v := range contenders {
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: func(context.Context) (measure.Reading, error) { return r.floodBudget(r.servers[i]) }})
	}
	return c
}

// floodBudget floods a node until it has borrowed from its peers, and then measures a batch.
func (r *harness) floodBudget(s server) (measure.Reading, error) {
	scale := r.bench.Scale
	order := drive.Order{Index: s.target, Span: scale.Batch * time.Duration(scale.Batches), Rate: loanedFlood}
	if _, err := r.gen.Drive(order); err != nil {
		return measure.Reading{}, err
	}
	order.Span *= 3
	batch, err := s.withCPU(func() (measure.Reading, error) { return r.gen.Drive(order) })
	if err != nil || scale.Smoke { // a smoke run is too short for a loan
		return batch, err
	}
	// Without a loan, the node admits a third of the limit.
	if admitted := (float64(batch.Ops) - batch.Value) / batch.Elapsed.Seconds(); admitted < loanedLimit/2 || admitted > 2*loanedLimit {
		return batch, fmt.Errorf("the flooded node admitted %.0f/s, want about the limit of %d/s", admitted, loanedLimit)
	}
	return batch, nil
}

// budgetsText returns the budgets and the listener of a node, with a verb for the listener's address.
func budgetsText(idle int) string {
	var text strings.Builder
	text.WriteString("listeners: [{name: edge, listen: %q, check: {enabled: true, refusal_status: 429}, trusted_hops: 1, default: {budget: b0, class: uncleared}}]\nbudgets:\n")
	for i := range 1 + idle {
		fmt.Fprintf(&text, "  - {name: b%d, limit: %d/s, classes: [{name: confirmed, reserve: 60%%%%}, {name: uncleared, reserve: 40%%%%}]}\n", i, loanedLimit)
	}
	return text.String()
}
