//go:build sdks

package sdks

import (
	"context"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/sim/provider"
)

var (
	anthropicLimits = provider.Limits{Requests: 1000, Tokens: 450_000, OutputTokens: 90_000}
	openAILimits    = provider.Limits{Requests: 5000, Tokens: 2_000_000}
)

const (
	turnsEach = 4
	// At this interval, eight sessions use a third of anthropicLimits.
	turnInterval = 4800 * time.Millisecond
)

// agents are sessions of 150k tokens at their own Anthropic account, which has cached them.
type agents struct {
	*caller
	account  *account
	sessions []*session
}

// newSlowAccount returns an Anthropic account at which a turn takes most of turnInterval, so that the turns
// of all sessions overlap.
func newSlowAccount(t *testing.T) *account {
	a := newCachingAccount(t, anthropicLimits)
	a.PerToken = turnInterval * 5 / 6 / turnOutput
	return a
}

func agentsThrough(t *testing.T, nodes, sessions int) (agents, *gateway) {
	a := newSlowAccount(t)
	g := newGatewayOf(t, nodes, "anthropic", a.url, anthropicLimits).start()
	return agents{g.callerOf("search"), a, a.warmSessions(t, g.sdk, sessions, 150_000)}, g
}

// wantTurnsAsBy runs both groups of agents at once, so that the machine's load affects them alike. The
// tested ones may finish two intervals after the reference.
func (a agents) wantTurnsAsBy(reference agents) {
	ctx, cancel := context.WithCancel(a.t.Context())
	defer cancel()
	var running sync.WaitGroup
	running.Go(func() {
		reference.converse(ctx, reference.sessions, turnsEach, turnInterval)
		time.AfterFunc(2*turnInterval, cancel)
	})
	a.converse(ctx, a.sessions, turnsEach, turnInterval)
	running.Wait()
	got, want, all := a.counted(), reference.counted(), turnsEach*len(a.sessions)
	a.t.Logf("%v; the reference: %v", got, want)
	if want.served != all || got.served < all*95/100 || got.refusals > want.refusals {
		a.t.Errorf("want all %d turns in the reference, and 95 %% of them here without more refusals", all)
	}
	a.account.wantFewRefusals(a.t)
}

func (a *account) wantFewRefusals(t *testing.T) {
	t.Helper()
	got := a.Totals()
	t.Logf("the provider has seen %+v", got)
	if got.Refused*100 >= got.Served+got.Refused {
		t.Error("want under 1 % of the calls refused by the provider")
	}
}

func TestCachedSessionsFinishAsManyTurnsAsDirectlyAndAColdCacheOverrunsNothing(t *testing.T) {
	const sessions = 8
	t.Parallel()
	tested, g := agentsThrough(t, len(allNodes), sessions)
	other := newSlowAccount(t)
	other.Key = "" // the SDK sends its key in Authorization, and the mock reads only X-Api-Key
	tested.wantTurnsAsBy(agents{g.newCaller([]string{other.url}, providerKey), other, other.warmSessions(t, g.sdk, sessions, 150_000)})

	// One turn finds the cache empty. The other sessions then need more than twice the account's bucket.
	tested.account.Evict()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tested.do(ctx, tested.sessions[0].turn())
	before := tested.counted().served
	var running sync.WaitGroup
	running.Go(func() { tested.converse(ctx, tested.sessions[1:], 1, 0) })
	g.await("a second turn without the cache", func() bool { return tested.counted().served > before })
	cancel()
	running.Wait()
	tested.account.wantFewRefusals(t)
}

func TestCachedSessionsFinishAsManyTurnsOnThreeNodesAsOnOne(t *testing.T) {
	const sessions = 4
	t.Parallel()
	three, _ := agentsThrough(t, len(allNodes), sessions)
	one, _ := agentsThrough(t, 1, sessions)
	three.wantTurnsAsBy(one)
}

// uncached returns a call with a new prompt.
func uncached(sdk string, prompt, output int) invocation {
	api := dialectOf(sdk).apis[0]
	return api.stream(with(api.body(user(code(prompt))), object{api.maxTokens: output}))
}

func TestLongCallsWithinTheirSharePassBesideAFlood(t *testing.T) {
	const calls, interval = 3, 20 * time.Second // 450k tokens a minute, of a share of 1M
	t.Parallel()
	a := newCachingAccount(t, openAILimits)
	g := newGateway(t, "openai", a.url, openAILimits).withPlainRefusals().start()
	batch, long := g.callerOf("batch"), g.callerOf("search")
	stop := batch.flood(20, func() invocation { return uncached(g.sdk, 20_000, 100) })
	g.await("the flood to empty the bucket", func() bool { return a.Totals().Input > openAILimits.Tokens })
	for i, first := 0, time.Now(); i < calls && long.counted().refusals == 0; i++ {
		clock.Sleep(t.Context(), time.Until(first.Add(time.Duration(i)*interval)))
		long.do(t.Context(), uncached(g.sdk, 150_000, 300))
	}
	stop()
	t.Logf("long calls: %v; the flood: %v", long.counted(), batch.counted())
	if got := long.counted(); got.served < calls || got.refusals > 0 || batch.counted().refusals == 0 {
		t.Errorf("want all %d long calls served at their first attempt, while the flood is refused", calls)
	}
	a.wantFewRefusals(t)
}

// The flood stays far below the limits on calls and input.
func TestAnthropicsLimitOnOutputIsKept(t *testing.T) {
	t.Parallel()
	a := newCachingAccount(t, anthropicLimits)
	g := newGateway(t, "anthropic", a.url, anthropicLimits).withPlainRefusals().start()
	batch := g.callerOf("batch")
	stop := batch.flood(70, func() invocation { return uncached(g.sdk, 500, 1000) })
	g.await("the flood to use more output than the bucket holds, and to be refused", func() bool {
		return a.Totals().Output > anthropicLimits.OutputTokens*5/4 && batch.counted().refusals > 0
	})
	stop()
	t.Logf("the flood: %v", batch.counted())
	a.wantFewRefusals(t)
}

func TestInterruptedSessionsAreBilledNearlyAsByTheProvider(t *testing.T) {
	interrupted := [...]bool{false, true, true, false, true, true, false, true}
	t.Parallel()
	eachSDK(t, func(t *testing.T, sdk string) {
		a := newCachingAccount(t, openAILimits)
		g := newGateway(t, sdk, a.url, openAILimits)
		g.write("prices.json", priceTable)
		g.add("prices: {file: prices.json}\n")
		agent, s := g.start().callerOf("search"), a.warmSessions(t, sdk, 1, 80_000)[0]
		before := a.Totals()
		for _, cancel := range interrupted {
			call := s.turn()
			call.Cancel = cancel
			agent.do(t.Context(), call)
		}
		if got := agent.counted(); got.served < len(interrupted) {
			t.Fatal(got)
		}
		var b bill
		g.await("all turns to be billed", func() bool {
			b = g.billAt(0, "search")
			return int(b.calls) == len(interrupted) && int(a.Totals().Served-before.Served) == len(interrupted)
		})
		invoice := invoiceOf(sdk, a.Totals()) - invoiceOf(sdk, before)
		t.Logf("$%.4f is billed, of which $%.4f is estimated, for $%.4f", b.usd, b.estimated, invoice)
		if math.Abs(b.usd/invoice-1) > 0.15 || b.estimated == 0 {
			t.Errorf("want a bill within 15 %% that is marked as an estimate: %s", b.lines)
		}
	})
}

func invoiceOf(sdk string, t provider.Totals) float64 {
	w := work{input: int(t.Input - t.Cached - t.Written), cached: int(t.Cached), written: int(t.Written), output: int(t.Output)}
	return w.cost(object{"model": "model-" + sdk}, "standard")
}
