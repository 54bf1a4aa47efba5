// Package modelcall applies the model gateway (internal/gateway) to the requests of the HTTP frontend.
// Package gate authenticates each request of a [Listener], and then passes it to a [Call], in this order:
//
//  1. Before the rules: [Call.ReadObjects] (objects.go) and [Call.ReadModel] (body.go).
//  2. After the rules: [Call.Matched] (also prices.go), and [Call.Place] (placement.go).
//  3. With the key limits: [Call.ReportTo] and [Call.HasPrices] (prices.go).
//  4. When forwarding: [Call.Begin], [Call.OnResponse], [Call.TagResponse] (objects_response.go), the
//     team's own limits (teamlimits.go), and [Call.End].
//
// Steps 1 and 2 control access, so their order matters. A step that returns false has set the
// request's Problem.
//
// A Listener is immutable. A Call belongs to its handler's goroutine.
package modelcall

import (
	"log/slog"
	"net/http"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit"
)

// Listener holds the settings of a listener that may call models. gate.Config and gate.Deps explain
// the fields that have the same names there.
type Listener struct {
	Objects        *objects.Policy // nil unless the listener is a gateway
	ByModel        bool            // some rule matches by model
	Bills          bool            // some charge measures model tokens, and the node keeps a bill
	SharedAccount  bool            // all clients use one provider account, whose own limits are hidden from them
	FreePreflights bool

	Rules       *match.Rules
	RulePaths   []string // the path pattern of each rule
	BackendSets []charging.BackendSet
	Charges     []charging.Charge // of the default, the rules and the backends

	Proxy     *proxy.Proxy
	Biller    *charging.Biller
	Now       func() int64
	Log       *slog.Logger
	Keys      *keylimit.Service
	TagKeys   *objects.CurrentKeys
	Prices    *pricing.Prices
	Spending  *spending.Store
	Forecasts *forecast.Forecaster
}

// Call is the gateway's state for one request. It stays zero at a plain listener.
type Call struct {
	*Listener

	Isolated   bool // the request's Problem is a refusal under isolation
	PaidWork   bool // the request needs money even if its rule has Allow
	Background bool // the measurement sees no final usage, so it must leave the key limits to the tracker

	request   *llm.Request   // nil unless the body was parsed
	forecast  *forecast.Call // nil unless the request was parsed, and its tokens are measured
	noTokens  bool           // see charging.ModelCall
	byModel   bool           // the rules depend on the request's model
	objects   *objects.Call  // nil unless the listener is a gateway
	costMeter *costMeter     // nil unless the request's tokens are measured
	tracker   Tracker        // set in place of costMeter, or nil
}

// On reports whether the request's listener may call models. Otherwise no step may be called.
func (c *Call) On() bool { return c.Listener != nil }

// Tracked reports whether the request has a [Tracker].
func (c *Call) Tracked() bool { return c.tracker != nil }

// ReadModel parses the body if the rules that match the request depend on its model.
func (c *Call) ReadModel(w http.ResponseWriter, r *http.Request, in *incoming.Request) bool {
	c.byModel = c.ByModel && c.Rules.TurnsOnModel(&in.Parsed)
	return !c.byModel || c.readModelRequest(w, r, in, bodyRequired)
}

// Matched reads the body if the charges of the matching rules need it, directs the request to the
// backend that has its objects, predicts its tokens, and looks up its price.
func (c *Call) Matched(w http.ResponseWriter, r *http.Request, in *incoming.Request, charges []charging.Charge) bool {
	if how := c.bodyModeOf(in, charges); !c.byModel && how != bodyStreamed && !c.readModelRequest(w, r, in, how) {
		return false
	}
	if !c.placeObjects(in) || !c.openTracker(w, r, in, charges) {
		return false
	}
	c.predict(in, charges)
	if !c.openCostMeter(in, charges) {
		return false
	}
	c.PaidWork = c.tracker != nil && (len(c.tracker.Costs()) > 0 || c.tracker.Unpriced() != nil)
	return true
}

// predict adds the forecast to a call whose tokens will be measured.
func (c *Call) predict(in *incoming.Request, charges []charging.Charge) {
	if c.request == nil || c.request.Free || c.tracker != nil || in.Exempt || in.Denied || !countsTokens(in, charges) {
		return
	}
	caller, named := in.Backends.Tenant.NameIn(&in.Parsed)
	if !named {
		caller = in.Parsed.ClientName()
	}
	c.forecast = c.Forecasts.Predict(c.Now(), caller, c.request, in.Body.Bytes())
}

// ForBill returns what the request's bill must know of the call. Call it after Matched.
func (c *Call) ForBill() charging.ModelCall {
	m := charging.ModelCall{Request: c.request, NoTokens: c.noTokens, Forecast: c.forecast}
	if c.costMeter != nil {
		m.Pricer = c.costMeter
	}
	return m
}

// Place prepares the request for a choice among several backends.
func (c *Call) Place(w http.ResponseWriter, r *http.Request, in *incoming.Request) {
	if c.keepForFailover(w, r, in) {
		followConversation(r, in)
	}
}

// Begin is called once the request is admitted, and completes its options. keys may be nil.
func (c *Call) Begin(r *http.Request, in *incoming.Request, keys *keycheck.Check, o *proxy.Call) {
	if c.tracker != nil {
		c.tracker.Begin(r.Context(), in.Parsed.Header, keys)
	}
	o.Failover = o.Failover || c.failsOver(in)
	o.Repeatable = o.Failover && in.Backends.Several && llm.Repeatable(r, c.request, in.Body.Bytes())
}

// OnResponse is called with the final response, before anything else wraps its body.
func (c *Call) OnResponse(x *proxy.Exchange, res *http.Response) {
	if c.tracker != nil {
		c.tracker.OnResponse(res, x.Out().URL.Hostname())
	}
}

// End is always called after Begin.
func (c *Call) End(x *proxy.Exchange) {
	if c.tracker != nil {
		c.tracker.End(x.Sent())
	}
}

// Classifier returns the proxy's classifier for the APIs of model providers.
func Classifier() proxy.Classifier {
	newReader := func() proxy.EventReader { return new(llm.Progress) }
	return proxy.Classifier{RunsModel: llm.RunsModel, ListsModels: llm.ListsModels, FaultOf: llm.FaultOf, NewEventReader: newReader}
}
