//go:build slow

package agents

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/sim/provider"
)

// turn is a step of a scripted conversation. It may change the call, whose output has 400 tokens.
type turn func(context.Context, *sdk, *call)

func whole(context.Context, *sdk, *call) {}

func left(_ context.Context, _ *sdk, c *call) { c.leaveAfter = 2 * time.Second }

// conversation makes the given turns, and adds 500 tokens in each.
func conversation(tokens int, turns ...turn) caller {
	return func(ctx context.Context, s *sdk, r *rand.Rand) {
		s.awaitStart(ctx)
		history := []text{{r.Uint64(), tokens}}
		for _, change := range turns {
			c := &call{system: instructions, messages: history, cached: true, output: 400}
			change(ctx, s, c)
			s.do(ctx, c)
			history = append(history, text{r.Uint64(), 200}, text{r.Uint64(), 300})
			clock.Sleep(ctx, time.Second)
		}
	}
}

// wantFairBill checks the calls that the team "agents" has interrupted.
func wantFairBill(t *testing.T, p *plan) {
	t.Helper()
	team := p.run(t, viaGateway).teams["agents"]
	t.Logf("$%.4f billed for interrupted calls of $%.4f", team.interruptedBill(), team.interruptedCost)
	if ratio := team.interruptedBill() / team.interruptedCost; ratio < 0.85 || ratio > 1.15 || team.estimated == 0 {
		t.Error("want a bill within 15 % that is marked as an estimate")
	}
}

var roomyAccount = provider.Limits{Requests: 5000, Tokens: 2_000_000, OutputTokens: 400_000}

func TestInterruptedTurnsAreBilledNearlyAsByEachProvider(t *testing.T) {
	for _, p := range providers {
		p.seed, p.length, p.nodes, p.limits, p.letters = 1, 45*time.Second, 1, roomyAccount, 3.5
		p.teams = []team{teamOf("agents", 1, conversation(40_000, whole, whole, left, left, left, left))}
		t.Run(p.variant(), func(t *testing.T) { wantFairBill(t, &p) })
	}
}

func TestInterruptedTurnsAreBilledNearlyAsByTheProviderInAnyCircumstances(t *testing.T) {
	afterPause := func(ctx context.Context, s *sdk, c *call) {
		clock.Sleep(ctx, 320*time.Second)
		left(ctx, s, c)
	}
	afterMiss := func(ctx context.Context, s *sdk, c *call) {
		s.account.Evict()
		left(ctx, s, c)
	}
	thinking := func(ctx context.Context, _ *sdk, c *call) {
		// The gateway learns from a silent call when it notices the hang-up, after exactly the pause between turns.
		// Without this delay, the scheduler would decide which comes first.
		clock.Sleep(ctx, time.Millisecond)
		c.reasoning, c.giveUpAfter = 300, 3*time.Second
	}
	choices := func(_ context.Context, _ *sdk, c *call) { c.choices = 16 }
	choicesLeft := func(_ context.Context, _ *sdk, c *call) {
		c.choices, c.reasoning, c.leaveAfter = 16, 300, 3*time.Second
	}
	for name, tc := range map[string]struct {
		plan   plan
		agent  caller
		others []team
	}{
		"the first turn is written to the cache": {agent: conversation(40_000, left)},
		"after a pause":                          {plan: plan{length: 6 * time.Minute}, agent: conversation(40_000, whole, afterPause)},
		"beside a team with many choices":        {agent: conversation(5000, whole, left, left, left), others: []team{teamOf("sampler", 2, sampler)}},
		"after the team's own many choices":      {agent: conversation(5000, choices, thinking, thinking)},
		"with many choices":                      {agent: conversation(5000, whole, choicesLeft)},
		"questions without a breakpoint":         {agent: reader{tokens: 20_000, interrupts: 0.6, pause: time.Second}.run},
		"questions at Gemini":                    {plan: plan{gemini: true}, agent: reader{tokens: 20_000, interrupts: 0.6, pause: time.Second}.run},
		"a miss that every chunk shows":          {plan: plan{gemini: true, cachedInEveryChunk: true}, agent: conversation(40_000, whole, whole, afterMiss)},
		"before the first chunk":                 {plan: plan{gemini: true}, agent: conversation(40_000, thinking, thinking, thinking)},
	} {
		p := tc.plan
		p.seed, p.length, p.nodes, p.limits = 1, max(p.length, time.Minute), 1, roomyAccount
		p.teams = append(tc.others, teamOf("agents", 1, tc.agent))
		t.Run(name, func(t *testing.T) { wantFairBill(t, &p) })
	}
}

// The first turn costs $0.14. So would the second, until its last chunk states that it was cached.
func TestARunningTurnAtGeminiDoesNotUseUpTheTeamsMoney(t *testing.T) {
	p := plan{
		seed: 1, length: time.Minute, nodes: 1, gemini: true, limits: roomyAccount, more: "key_limits: [{name: spend, per: {tenant: true}, limit: $0.25/day}]",
		teams: []team{{name: "agents", callers: []caller{conversation(100_000, whole, whole), after(15*time.Second, conversation(100, whole))}}},
	}
	if got := p.run(t, viaGateway).teams["agents"]; got.served < 3 || got.refusals > 0 {
		t.Errorf("got %v, want all three calls served at once", got)
	}
}
