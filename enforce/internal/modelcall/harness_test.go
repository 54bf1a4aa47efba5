package modelcall_test

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// monthly is each team's limit, in microdollars and in tokens.
const monthly = 10_000_000

// gateway is a listener in front of two providers that exist only in memory. A token of the model lark
// costs 10 microdollars, and the model free costs nothing.
type gateway struct {
	*modelcall.Listener
	t        *testing.T
	node     *keylimittest.Node
	checker  *keycheck.Checker
	charges  []charging.Charge // of every request
	backends charging.BackendSet
}

func newGateway(t *testing.T) *gateway {
	limit := func(unit, costOf string) policy.Limit {
		return policy.Limit{
			Name: unit, Unit: unit, CostOf: costOf, Per: []policy.Source{{From: policy.Tenant}},
			Default: policy.Allowed{Amounts: []policy.Amount{{Units: monthly, Calendar: calendar.Month}}},
		}
	}
	g := &gateway{t: t, node: keylimittest.New(t, true, limit(money.Unit, policy.Priced), limit("tokens", "tokens"))}
	g.node.SetNotes(g.node.Limits().Counter)
	g.checker = keycheck.New(&g.node.Service, answer.WithError)
	now, log := func() int64 { return int64(time.Minute) }, slog.New(slog.DiscardHandler)
	g.Listener = &modelcall.Listener{
		Objects: &objects.Policy{}, Bills: true, Rules: match.NewRules(nil), Now: now, Log: log, Keys: &g.node.Service,
		Biller: charging.New(now, nil).Renew(charging.Config{Log: log}), Forecasts: forecast.New(), TagKeys: new(objects.CurrentKeys),
		Prices: new(pricing.Prices), Spending: spending.New(spending.Config{Node: "a", Random: rand.Uint64}),
	}
	g.TagKeys.Store(&objects.Keys{List: []*objects.Key{objects.NewKey([]byte("secret"))}})
	g.Prices.Store(&pricing.List{Own: map[string]*pricing.Price{
		"lark": pricing.NewPrice("lark", map[pricing.Kind]pricing.Rate{pricing.Input: 10e6, pricing.Output: 10e6}),
		"free": pricing.NewPrice("free", map[pricing.Kind]pricing.Rate{pricing.Input: 0, pricing.Output: 0}),
	}})
	g.setBackends("a.invalid", "b.invalid")
	g.Proxy = g.backends.Proxy
	g.measure(cost.Tokens)
	return g
}

func (g *gateway) setBackends(hosts ...string) {
	cfg := proxy.Config{Gateway: true}
	for _, host := range hosts {
		cfg.Backends = append(cfg.Backends, proxy.Backend{URL: &url.URL{Scheme: "http", Host: host}})
	}
	p := proxy.New(proxy.Deps{Now: g.Now, Transport: provider{}, Classifier: modelcall.Classifier()}).Renew(cfg, g.Log)
	g.t.Cleanup(p.Close)
	g.backends = charging.BackendSet{Proxy: p, Several: len(hosts) > 1}
	g.BackendSets = []charging.BackendSet{g.backends}
}

// measure charges requests to the budget tokens, of 1,000 units a second.
func (g *gateway) measure(m cost.Measure) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 1000 * allocator.Unit, Classes: []allocator.Rate{1000 * allocator.Unit}}})
	l.SetWritten(enforce.Written{Limit: 1000 * allocator.Unit, Unit: "tokens"})
	terms := charging.Terms{Budget: "tokens", Class: "all", Rule: cost.Rule{Cost: 100, Max: 5000, Measure: m}}
	g.charges = []charging.Charge{{To: g.Biller.Class("tokens", "all", l, 0), Cost: 100, Variable: g.Biller.VariableCost(terms)}}
	g.Charges = g.charges
}

// exchange is one request, its provider's response, and what the gateway has made of both.
type exchange struct {
	route, body    string
	header         http.Header
	length         int64 // replaces the length of body
	team           string
	exempt, denied bool

	status         int // 200 by default; -1 if the provider cannot be reached
	response       string
	responseHeader http.Header

	r         *http.Request
	in        incoming.Request
	call      modelcall.Call
	keys      *keycheck.Check
	options   proxy.Call
	forwarded *http.Request
	received  string // by the provider
	relayed   *http.Response
	delivered string // to the client
}

type tripKey struct{}

type provider struct{}

func (provider) RoundTrip(r *http.Request) (*http.Response, error) {
	x := r.Context().Value(tripKey{}).(*exchange)
	x.forwarded = r
	if r.Body != nil {
		body, _ := io.ReadAll(r.Body)
		x.received = string(body)
		r.Body.Close()
	}
	if x.status < 0 {
		return nil, io.ErrUnexpectedEOF
	}
	h := http.Header{"Content-Type": {"application/json"}}
	if strings.HasPrefix(x.response, "data:") {
		h.Set("Content-Type", "text/event-stream")
	}
	for name, values := range x.responseHeader {
		h[name] = values
	}
	body := io.NopCloser(strings.NewReader(x.response))
	return &http.Response{StatusCode: cmp.Or(x.status, 200), Header: h, Body: body, ContentLength: int64(len(x.response)), Request: r}, nil
}

// admit takes a request through the steps before forwarding, and returns their result as an HTTP status.
func (g *gateway) admit(x *exchange) int {
	method, target, _ := strings.Cut(x.route, " ")
	x.r = httptest.NewRequestWithContext(context.WithValue(g.t.Context(), tripKey{}, x), method, target, strings.NewReader(x.body))
	x.r.ContentLength = cmp.Or(x.length, x.r.ContentLength)
	x.r.Header.Set("Content-Type", "application/json")
	for name, values := range x.header {
		x.r.Header[name] = values
	}
	w, in, c := httptest.NewRecorder(), &x.in, &x.call
	c.Listener = g.Listener
	in.Parsed.Read(x.r, &match.Trust{})
	in.Parsed.Team, in.Backends, in.Exempt, in.Denied = cmp.Or(x.team, "search"), &g.backends, x.exempt, x.denied
	g.t.Cleanup(func() { in.Body.Free() })
	if c.ReadObjects(w, x.r, in) && c.ReadModel(w, x.r, in) && c.Matched(w, x.r, in, g.charges) {
		c.Place(w, x.r, in)
		x.keys = g.checker.Open()
		x.keys.HoldFor = keycheck.RenewedTTL
		c.ReportTo(x.keys)
		x.keys.AddRequest(&in.Parsed, keycheck.Tenant{Name: in.Parsed.Team})
		c.HasPrices(in, x.keys)
	}
	switch {
	case in.Problem != nil:
		return in.Problem.Status
	case in.Parsed.Problem != "":
		return http.StatusBadRequest
	case !x.keys.Pay(g.t.Context(), keycheck.Attempt{}):
		return http.StatusTooManyRequests
	}
	return http.StatusOK
}

// send also forwards an admitted request, and reads its response.
func (g *gateway) send(x *exchange) int {
	if status := g.admit(x); status != http.StatusOK {
		return status
	}
	defer x.keys.Close()
	x.options = proxy.Call{Body: x.in.Body, Placement: x.in.Placement}
	x.call.Begin(x.r, &x.in, x.keys, &x.options)
	exchange := x.in.Backends.Proxy.Prepare(httptest.NewRecorder(), x.r, &x.in.Parsed, x.options)
	defer exchange.End()
	defer x.call.End(exchange)
	res, problem := exchange.Send()
	if problem == nil {
		x.call.OnResponse(exchange, res)
		problem = x.call.TagResponse(exchange, res)
	}
	if problem != nil {
		return problem.Status
	}
	body, _ := io.ReadAll(res.Body)
	x.relayed, x.delivered = res, string(body)
	return res.StatusCode
}

// totals is the month of the team search: on the bill, and in its two limits.
type totals struct{ billed, pending, unpriced, money, tokens int64 }

func (g *gateway) totals() (got totals) {
	_, lines := g.Spending.Team(time.Now(), "search")
	for _, l := range lines {
		got.billed, got.pending, got.unpriced = got.billed+l.Cost().Micro, got.pending+l.Pending, got.unpriced+l.Unpriced
	}
	for i, used := range []*int64{&got.money, &got.tokens} {
		e := g.node.Limits().Entries[i]
		charges, _ := e.AppendCharges(nil, e.Hash([]byte("search")), "", 0)
		g.node.Limits().Inspect(g.t.Context(), charges)
		*used = monthly - charges[0].Remaining
	}
	return got
}
