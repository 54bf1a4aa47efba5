package gate

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
)

// This file reports a team's own limits to that team, in place of the limits that the provider
// reports for the shared account.

// teamLimitsPath is the endpoint at which a team reads its limits and spending. No provider's API
// uses this path.
const teamLimitsPath = "/subak/limits"

// hideAccount removes the headers that describe the provider's account from a response.
func (g *Gate) hideAccount(h http.Header) {
	if g.sharedAccount {
		maps.DeleteFunc(h, func(name string, _ []string) bool { return proxy.AboutAccount(name) })
	}
}

// addTeamHeaders writes the team's tightest request limit and token limit, under the header names
// that the client's SDK reads.
func (g *Gate) addTeamHeaders(h http.Header, r *http.Request, c *call) {
	if !g.sharedAccount || g.cfg.Headers == HeadersOff {
		return
	}
	var requests, tokens keyapi.Result
	tighten := func(t keyapi.Result) {
		switch t.Limit.Unit {
		case "", "requests":
			requests.Or(t)
		case "tokens":
			tokens.Or(t)
		}
	}
	if c.keyCheck.Each(tighten); c.billHasOutcome() {
		c.bill.EachLimit(g.deps.Now(), tighten)
	}
	_, anthropic := r.Header["Anthropic-Version"]
	addSDKHeaders(h, anthropic, "Requests", &requests)
	addSDKHeaders(h, anthropic, "Tokens", &tokens)
}

func addSDKHeaders(h http.Header, anthropic bool, unit string, t *keyapi.Result) {
	if t.Answers == nil || t.Limit.Cause.Final() {
		return
	}
	l := &t.Limit
	v := []string{strconv.FormatInt(l.Quota, 10), strconv.FormatInt(l.Remaining, 10), l.Reset.Round(time.Millisecond).String()}
	if !anthropic {
		h["X-Ratelimit-Limit-"+unit], h["X-Ratelimit-Remaining-"+unit], h["X-Ratelimit-Reset-"+unit] = v[:1:1], v[1:2:2], v[2:]
		return
	}
	v[2] = time.Now().Add(l.Reset + time.Second - 1).UTC().Format(time.RFC3339)
	name := "Anthropic-Ratelimit-" + unit
	h[name+"-Limit"], h[name+"-Remaining"], h[name+"-Reset"] = v[:1:1], v[1:2:2], v[2:]
}

// teamLimits is the JSON response of teamLimitsPath.
type teamLimits struct {
	Team   string      `json:"team"`
	Limits []teamLimit `json:"limits"`
	Month  *teamMonth  `json:"month,omitempty"`
}

// teamMonth is one team's spending in the current month.
type teamMonth struct {
	Name         string      `json:"name"`
	USD          json.Number `json:"usd"`
	EstimatedUSD json.Number `json:"estimated_usd,omitempty"`
	Models       []teamModel `json:"models"`
}

type teamModel struct {
	Model  string           `json:"model"`
	Calls  int64            `json:"calls"`
	Tokens map[string]int64 `json:"tokens"` // by kind
	USD    json.Number      `json:"usd"`
	// The remaining fields are like those of a line in the admin API's bill.
	EstimatedUSD    json.Number    `json:"estimated_usd,omitempty"`
	Pending         int64          `json:"pending,omitempty"`
	UnpricedReasons spending.Notes `json:"unpriced_reasons,omitempty"`
	IgnoredFields   []string       `json:"ignored_fields,omitempty"`
}

type teamLimit struct {
	Name          string      `json:"name"`
	Unit          string      `json:"unit"`
	Limit         json.Number `json:"limit"`
	WindowSeconds int64       `json:"window_s"`
	Used          json.Number `json:"used,omitempty"` // key limits only; summed over all nodes
	Remaining     json.Number `json:"remaining"`
	ResetSeconds  int64       `json:"reset_s"`
	Blocked       bool        `json:"blocked,omitempty"`
}

// serveTeamLimits responds with a team's key limits and its most restrictive limit in each budget.
// The request is not charged.
func (g *Gate) serveTeamLimits(w http.ResponseWriter, r *http.Request, c *call) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header()["Allow"] = []string{"GET, HEAD"}
		g.reject(w, r, &proxy.Problem{Status: http.StatusMethodNotAllowed, Detail: "ask for " + teamLimitsPath + " with GET"})
		return
	}
	figures := teamLimits{Team: c.Parsed.Team, Limits: []teamLimit{}, Month: g.monthOf(c.Parsed.Team)}
	add := func(t keyapi.Result) { figures.Limits = append(figures.Limits, teamLimitOf(&t)) }
	if c.keyCheck = g.keys.Open(); !c.keyCheck.Inspect(r.Context(), c.Parsed.Team, add) {
		g.reject(w, r, &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "the node that counts for your team does not answer", Retry: true})
		return
	}
	var all charging.Bill
	g.biller.Prepare(&all, &c.Parsed, g.eachClass())
	all.EachRemaining(g.deps.Now(), add)

	c.verdict = http.StatusOK
	g.limitDrain(w, r)
	h := w.Header()
	g.addConfiguredHeaders(h, r)
	h["Content-Type"], h["Cache-Control"] = []string{"application/json"}, []string{"no-store"}
	_ = json.NewEncoder(w).Encode(figures) // the client may be gone
}

// monthOf returns a team's spending in the current month, or nil if the node does not record
// spending.
func (g *Gate) monthOf(team string) *teamMonth {
	if g.deps.Spending == nil {
		return nil
	}
	name, lines := g.deps.Spending.Team(time.Now(), team)
	month, total := &teamMonth{Name: name, Models: []teamModel{}}, spending.Line{}
	for _, l := range lines {
		m := teamModel{
			Model: l.Model, Calls: l.Calls, Tokens: map[string]int64{}, USD: json.Number(l.Cost().String()),
			EstimatedUSD: json.Number(l.EstimatedCost.StringOrEmpty()), Pending: l.Pending, UnpricedReasons: l.Reasons, IgnoredFields: l.Ignored.Texts(),
		}
		for kind, n := range l.Tokens {
			if n > 0 {
				m.Tokens[pricing.Kind(kind).String()] = n
			}
		}
		month.Models = append(month.Models, m)
		total.Add(l)
	}
	month.USD, month.EstimatedUSD = json.Number(total.Cost().String()), json.Number(total.EstimatedCost.StringOrEmpty())
	return month
}

// eachClass returns one charge of cost 1 for each budget class that any rule, backend or default of
// the listener uses.
func (g *Gate) eachClass() (list []charging.Charge) {
	lists := append([][]charging.Charge{g.fallback}, g.charges...)
	for _, w := range g.backendSets {
		lists = append(lists, w.Charges...)
	}
	for _, c := range slices.Concat(lists...) {
		if !slices.ContainsFunc(list, func(have charging.Charge) bool { return have.To == c.To }) {
			list = append(list, charging.Charge{To: c.To, Cost: 1})
		}
	}
	return list
}

func teamLimitOf(t *keyapi.Result) teamLimit {
	l := &t.Limit
	amount := func(units int64) json.Number {
		if l.Unit == money.Unit {
			return json.Number(money.Sum{Micro: units}.String())
		}
		return json.Number(strconv.FormatInt(units, 10))
	}
	own := teamLimit{
		Name: string(answer.AppendName(nil, strings.Trim(t.Answers.Policy(), `"`), l)), Unit: l.Unit,
		Limit: amount(l.Quota), WindowSeconds: int64(l.Window / time.Second), Remaining: amount(l.Remaining),
		ResetSeconds: answer.Seconds(l.Reset), Blocked: l.Cause.Final(),
	}
	if t.Name != "" {
		own.Used = amount(max(l.Quota-l.Remaining, 0))
	}
	return own
}
