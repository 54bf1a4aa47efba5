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
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// What a team is told of its limits, in place of what the provider says of the whole account.

// ownPath is where a team asks for its figures. No provider has it.
const ownPath = "/subak/limits"

// hideAccount removes the headers about the provider's account from an answer.
func (g *Gate) hideAccount(h http.Header) {
	if g.oneAccount {
		maps.DeleteFunc(h, func(name string, _ []string) bool { return proxy.AboutAccount(name) })
	}
}

// tellTeam writes the tightest limits in requests and in tokens, under the names that the
// request's SDK knows.
func (g *Gate) tellTeam(h http.Header, r *http.Request, c *call) {
	if !g.oneAccount || g.cfg.Headers == HeadersOff {
		return
	}
	var requests, tokens keyapi.Told
	tighten := func(t keyapi.Told) {
		switch t.Limit.Unit {
		case "", "requests":
			requests.Or(t)
		case "tokens":
			tokens.Or(t)
		}
	}
	if c.tab.Each(tighten); c.billSpeaks() {
		c.bill.Each(g.deps.Now(), tighten)
	}
	_, anthropic := r.Header["Anthropic-Version"]
	tellAs(h, anthropic, "Requests", &requests)
	tellAs(h, anthropic, "Tokens", &tokens)
}

func tellAs(h http.Header, anthropic bool, unit string, t *keyapi.Told) {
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

// ownFigures is the answer at ownPath.
type ownFigures struct {
	Team   string     `json:"team"`
	Limits []ownLimit `json:"limits"`
	Month  *ownMonth  `json:"month,omitempty"`
}

// ownMonth is the team's part of the month's bill.
type ownMonth struct {
	Name   string      `json:"name"`
	USD    json.Number `json:"usd"`
	Models []ownModel  `json:"models"`
}

type ownModel struct {
	Model  string           `json:"model"`
	Calls  int64            `json:"calls"`
	Tokens map[string]int64 `json:"tokens"` // by kind
	USD    json.Number      `json:"usd"`
}

type ownLimit struct {
	Name          string      `json:"name"`
	Unit          string      `json:"unit"`
	Limit         json.Number `json:"limit"`
	WindowSeconds int64       `json:"window_s"`
	Used          json.Number `json:"used,omitempty"` // of a key limit, over all nodes
	Remaining     json.Number `json:"remaining"`
	ResetSeconds  int64       `json:"reset_s"`
	Blocked       bool        `json:"blocked,omitempty"`
}

// serveOwn tells a team its key limits, and what binds it in each budget. That costs it nothing.
func (g *Gate) serveOwn(w http.ResponseWriter, r *http.Request, c *call) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header()["Allow"] = []string{"GET, HEAD"}
		g.turnAway(w, r, &proxy.Problem{Status: http.StatusMethodNotAllowed, Detail: "ask for " + ownPath + " with GET"})
		return
	}
	figures := ownFigures{Team: c.request.Team, Limits: []ownLimit{}, Month: g.monthOf(c.request.Team)}
	add := func(t keyapi.Told) { figures.Limits = append(figures.Limits, ownLimitOf(&t)) }
	if c.tab = g.keys.Open(); !c.tab.Look(r.Context(), c.request.Team, add) {
		g.turnAway(w, r, &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "the node that counts for your team does not answer", Retry: true})
		return
	}
	var all charging.Bill
	g.biller.Write(&all, &c.request, g.eachClass())
	all.Left(g.deps.Now(), add)

	c.verdict = http.StatusOK
	g.unread(w, r)
	h := w.Header()
	g.addOwn(h, r)
	h["Content-Type"], h["Cache-Control"] = []string{"application/json"}, []string{"no-store"}
	_ = json.NewEncoder(w).Encode(figures) // the client may be gone
}

// monthOf returns nil if the node keeps no bills.
func (g *Gate) monthOf(team string) *ownMonth {
	if g.deps.Spending == nil {
		return nil
	}
	name, lines := g.deps.Spending.Team(time.Now(), team)
	month, total := &ownMonth{Name: name, Models: []ownModel{}}, pricing.Sum{}
	for _, l := range lines {
		m := ownModel{l.Model, l.Calls, map[string]int64{}, json.Number(l.Cost().String())}
		for kind, n := range l.Tokens {
			if n > 0 {
				m.Tokens[pricing.Kind(kind).String()] = n
			}
		}
		month.Models, total = append(month.Models, m), total.Plus(l.Cost())
	}
	month.USD = json.Number(total.String())
	return month
}

// eachClass returns one charge for each class that a request may pay.
func (g *Gate) eachClass() (list []charging.Charge) {
	lists := append([][]charging.Charge{g.fallback}, g.charges...)
	for _, w := range g.ways {
		lists = append(lists, w.own...)
	}
	for _, c := range slices.Concat(lists...) {
		if !slices.ContainsFunc(list, func(have charging.Charge) bool { return have.To == c.To }) {
			list = append(list, charging.Charge{To: c.To, Cost: 1})
		}
	}
	return list
}

func ownLimitOf(t *keyapi.Told) ownLimit {
	l := &t.Limit
	amount := func(units int64) json.Number {
		if l.Unit == pricing.Unit {
			return json.Number(pricing.Sum{Micro: units}.String())
		}
		return json.Number(strconv.FormatInt(units, 10))
	}
	own := ownLimit{
		Name: string(answer.AppendName(nil, strings.Trim(t.Answers.Policy(), `"`), l)), Unit: l.Unit,
		Limit: amount(l.Quota), WindowSeconds: int64(l.Window / time.Second), Remaining: amount(l.Remaining),
		ResetSeconds: answer.Seconds(l.Reset), Blocked: l.Cause.Final(),
	}
	if t.Name != "" {
		own.Used = amount(max(l.Quota-l.Remaining, 0))
	}
	return own
}
