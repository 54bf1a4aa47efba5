package modelcall

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
)

// This file reports a team's own limits to that team, in place of the limits that the provider
// reports for the shared account.

// TeamLimitsPath is the endpoint at which a team reads its limits and spending. No provider's API
// uses this path.
const TeamLimitsPath = "/subak/limits"

// HideAccount removes the response headers that name the provider's account, or report the rate
// limits that all teams share there.
func HideAccount(h http.Header) {
	maps.DeleteFunc(h, func(name string, _ []string) bool {
		return credential.NamesAccount(name) || strings.Contains(name, "Ratelimit") || strings.Contains(name, "Rate-Limit") || strings.HasPrefix(name, "Anthropic-Priority-")
	})
}

// AddTeamHeaders writes the team's tightest request limit and token limit, under the header names
// that the client's SDK reads. bill is nil if it must not be described.
func (c *Call) AddTeamHeaders(h http.Header, r *http.Request, keys *keycheck.Check, bill *charging.Bill) {
	var requests, tokens keyapi.Result
	tighten := func(t keyapi.Result) {
		switch t.Limit.Unit {
		case "", "requests":
			requests.Or(t)
		case "tokens":
			tokens.Or(t)
		}
	}
	keys.Outcome().Each(tighten)
	if bill != nil {
		bill.EachLimit(c.Now(), tighten)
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
		h["X-Ratelimit-Limit-"+unit] = v[:1:1]
		h["X-Ratelimit-Remaining-"+unit] = v[1:2:2]
		h["X-Ratelimit-Reset-"+unit] = v[2:]
		return
	}
	v[2] = time.Now().Add(l.Reset + time.Second - 1).UTC().Format(time.RFC3339)
	name := "Anthropic-Ratelimit-" + unit
	h[name+"-Limit"] = v[:1:1]
	h[name+"-Remaining"] = v[1:2:2]
	h[name+"-Reset"] = v[2:]
}

// teamLimits is the JSON response of TeamLimitsPath.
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

// TeamLimits returns the JSON document with a team's key limits and its most restrictive limit in each
// budget. It returns nil if the node that counts for the team does not respond.
func (l *Listener) TeamLimits(ctx context.Context, f *match.Request, keys *keycheck.Check) any {
	figures := teamLimits{Team: f.Team, Limits: []teamLimit{}, Month: monthOf(l.Spending, f.Team)}
	add := func(t keyapi.Result) { figures.Limits = append(figures.Limits, teamLimitOf(&t)) }
	if !keys.Inspect(ctx, f.Team, add) {
		return nil
	}
	var eachClass []charging.Charge
	for _, c := range l.Charges {
		if !slices.ContainsFunc(eachClass, func(have charging.Charge) bool { return have.To == c.To }) {
			eachClass = append(eachClass, charging.Charge{To: c.To, Cost: 1})
		}
	}
	var all charging.Bill
	l.Biller.Prepare(&all, f, eachClass)
	all.EachRemaining(l.Now(), add)
	return figures
}

// monthOf returns a team's spending in the current month, or nil if the node does not record
// spending.
func monthOf(store *spending.Store, team string) *teamMonth {
	if store == nil {
		return nil
	}
	name, lines := store.Team(time.Now(), team)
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
