package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/report"
)

// Prices are in dollars per million tokens, which equals microdollars per token. greedyMicro is the
// greedy team's monthly spending limit, in microdollars.
const (
	inputPrice, outputPrice = 2, 8
	greedyMicro             = 100_000
	maxCallPrice            = 3 * smallSize * (inputPrice + outputPrice)
)

// Gateway returns the budgets and listeners sections of a gateway node's configuration. teamKeys is
// the path of a file containing [TeamKeys], and providerKey the path of a file with the provider's
// key.
func Gateway(listen, teamKeys, providerKey string, deployments [2]string) string {
	var backends strings.Builder
	for i, name := range [...]string{"east", "west"} {
		fmt.Fprintf(&backends, "      - url: http://%s\n        set_headers: {Authorization: %q}\n        charges: [{budget: %s, measure: llm-tokens}]\n",
			deployments[i], "Bearer ${file:"+providerKey+"}", name)
	}
	return fmt.Sprintf(`budgets:
  - {name: calls, limit: 500/min, tenants: {fair: true}}
  - {name: east, limit: %[1]d tokens/min, tenants: {fair: true}}
  - {name: west, limit: %[1]d tokens/min, tenants: {fair: true}}
prices: {models: {demo: {input: %d, output: %d}}}
key_limits:
  - {name: spend, per: {tenant: true}, limit: $500/month, keys: {%s: %s/month}}
listeners:
  - name: gateway
    listen: %q
    auth: {key_file: %q, isolate: true}
    budget: calls
    wait: 1m
    backends:
%s`, TokensPerMinute, inputPrice, outputPrice, GreedyTeam, money.FormatDollars(greedyMicro), listen, teamKeys, &backends)
}

// TeamKeys returns the contents of the key file that maps teams to their API keys.
func TeamKeys() (lines string) {
	for _, team := range append(smallTeams[:], GreedyTeam) {
		lines += team + " " + keyOf(team) + "\n"
	}
	return lines
}

func keyOf(team string) string { return "sk-demo-only-key-of-team-" + team }

// Tour is a scripted walk through the features of real gateways in front of two provider
// deployments. Its checks count calls and never measure time, so a busy machine only makes it
// slower.
type Tour struct {
	Gateways    []string // host:port, by region
	Deployments [2]*provider.Account
	Bill        func(context.Context) (api.Usage, error)
	Say         func(format string, args ...any)
	Rand        *rand.Rand

	client http.Client
}

// parallel is how many calls the small teams make at once.
const parallel = 24

// Run performs all steps of the tour, and returns the month's bill and the outcome of each check.
func (t *Tour) Run(ctx context.Context) (bill api.Usage, claims []report.Claim, err error) {
	t.client.Transport = &http.Transport{DisableKeepAlives: true}
	claim := func(what string, got int) { claims = append(claims, report.AtMost(what, float64(got), 0)) }
	east, west := t.Deployments[0], t.Deployments[1]

	t.Say("1. A caller without a team's key is turned away.")
	stranger := t.call(ctx, 0, "stranger", call{1, 1})
	t.Say("   %s", stranger)
	claim("calls without a team's key that were not turned away", boolToInt(stranger.status != http.StatusUnauthorized))

	t.Say("2. Three teams make %d calls at once, in three regions. Nothing was tuned.", parallel)
	claim("calls to the idle account that failed", t.Burst(ctx))

	t.Say("3. Team %s calls until it has spent its %s for the month.", GreedyTeam, money.FormatDollars(greedyMicro))
	spent, last := t.spend(ctx)
	t.Say("   after %s: %s", money.FormatDollars(spent), last)
	claim("teams that their dollar limit did not stop by name", boolToInt(last.status != http.StatusTooManyRequests || !strings.Contains(last.message, "spend")))
	claims = append(claims, report.AtMost("its spending beyond the limit, in calls", float64(max(spent-greedyMicro, 0))/maxCallPrice, 1))

	t.Say("4. The deployment east fails. The other teams call again.")
	east.SetState(provider.Down)
	claim("calls that failed while one deployment was down", t.Burst(ctx))
	t.Say("   east answered 500 to %d of them, and west served those", east.Totals().Failed)

	t.Say("5. West fails too. That must cost no team anything.")
	west.SetState(provider.Down)
	t.Burst(ctx)
	east.SetState(provider.Up)
	west.SetState(provider.Up)

	if bill, err = t.Bill(ctx); err != nil || ctx.Err() != nil {
		return bill, nil, errors.Join(err, context.Cause(ctx))
	}
	a, b := east.Totals(), west.Totals()
	expected := (a.Input+b.Input)*inputPrice + (a.Output+b.Output)*outputPrice
	billed, _, err := money.Decimal(bill.USD, 6)
	t.Say("6. The bill of all three nodes is $%s. By its own count, the provider is owed $%s.", bill.USD, money.Sum{Micro: expected})
	claim("calls that the provider refused", int(a.Refused+b.Refused+a.Unauthorized+b.Unauthorized))
	claim("difference between the bill and the provider's, microdollars", int(max(billed-expected, expected-billed)))
	return bill, claims, err
}

func boolToInt(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// Burst makes the small teams call at once, and returns how many calls have failed.
func (t *Tour) Burst(ctx context.Context) (failed int) {
	var callers sync.WaitGroup
	replies := make([]reply, parallel)
	for i := range replies {
		c := (&caller{rand: t.Rand}).next()
		callers.Go(func() { replies[i] = t.call(ctx, i%Regions, smallTeams[i%Regions], c) })
	}
	callers.Wait()
	var last reply
	for _, r := range replies {
		if r.status != http.StatusOK {
			failed, last = failed+1, r
		}
	}
	t.Say("   %d of %d calls were served", parallel-failed, parallel)
	if failed > 0 {
		t.Say("   %s", last)
	}
	return failed
}

// spend makes calls as the greedy team until one fails. It returns the price of the successful
// calls in microdollars, and the last reply.
func (t *Tour) spend(ctx context.Context) (micro int64, last reply) {
	for micro < 2*greedyMicro {
		c := (&caller{rand: t.Rand}).next()
		if last = t.call(ctx, 0, GreedyTeam, c); last.status != http.StatusOK {
			break
		}
		micro += c.prompt*inputPrice + c.completion*outputPrice
	}
	return micro, last
}

// reply is the status and error message of a response. The status is 0 if no complete response
// arrived.
type reply struct {
	status  int
	message string
}

func (r reply) String() string { return strconv.Itoa(r.status) + " " + r.message }

// request builds a streaming chat request that does not ask for usage figures, which is the default
// of the SDKs.
func (c call) request(ctx context.Context, gateway string) (*http.Request, error) {
	body := fmt.Sprintf(`{"model":"demo","stream":true,"max_tokens":%d,"messages":[{"role":"user","content":%q}]}`, c.completion, strings.Repeat(provider.Word, int(c.prompt)))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+gateway+"/v1/chat/completions", strings.NewReader(body))
	if err == nil {
		req.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json"}}
	}
	return req, err
}

func (t *Tour) call(ctx context.Context, region int, team string, c call) reply {
	req, err := c.request(ctx, t.Gateways[region])
	if err != nil {
		return reply{message: err.Error()}
	}
	req.Header.Set("Authorization", "Bearer "+keyOf(team))
	res, err := t.client.Do(req)
	if err != nil {
		return reply{message: err.Error()}
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return reply{message: err.Error()}
	}
	var failure struct{ Error struct{ Message string } }
	_ = json.Unmarshal(text, &failure) // fails for a successful response, which is an event stream
	return reply{res.StatusCode, failure.Error.Message}
}
