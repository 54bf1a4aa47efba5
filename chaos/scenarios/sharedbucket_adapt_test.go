//go:build slow

package scenarios

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/sim/engine"
)

// smallProvider is a provider that accepts fewer tokens than the configured limit, and sends no
// rate limit headers.
type smallProvider struct {
	accepts, missing       float64 // its limit in tokens per minute, and the tokens missing from its bucket
	at                     int64
	sendsRetryAfter        bool // whether refusals carry a Retry-After header
	calls, refused, tokens float64
}

// answer simulates the provider's response to a call, and reports it to the budget as the proxy
// would. If the provider refuses the call, its charge is refunded, but the budget forfeits the cost
// of a usual call.
func (p *smallProvider) answer(w *sharedBucketWorld, h *engine.Host, bill *cost.Bill, first, tokens int64) bool {
	p.missing, p.at = max(p.missing-time.Duration(w.Now-p.at).Minutes()*p.accepts, 0), w.Now
	charge := &bill.Tickets[1]
	origin := charge.Limiter.Origin()
	origin.Follow(first) // any other admitted tokens would count as calls whose responses were not observed
	out := adapt.Outcome{Verdict: adapt.Served, Latency: 20 * time.Millisecond, Cost: tokens, CallerHash: adapt.HashCaller(charge.Request.Name, "")}
	p.calls++
	if over := p.missing + float64(tokens) - p.accepts; over <= 0 {
		p.missing, p.tokens = p.missing+float64(tokens), p.tokens+float64(tokens)
	} else {
		out.Verdict, p.refused = adapt.Throttled, p.refused+1
		if p.sendsRetryAfter {
			out.Signals.RetryAfter = time.Duration(over / p.accepts * float64(time.Minute))
		}
		var kept int64
		if origin.Lowered() {
			kept = cmp.Or(origin.UsualCost(), tokens)
		}
		charge.Adjust(h.Reading(), kept-tokens)
	}
	origin.Begin().End(out)
	return out.Verdict == adapt.Served
}

func TestJointBucketFollowsAProviderThatTakesLessThanIsWritten(t *testing.T) {
	const settle, minutes = 8 * time.Minute, 8
	type expectation struct {
		size          int64
		used, refused float64
	}
	// Each case is a call size in tokens, with bounds on utilization and refusals. Calls that take
	// a quarter of the provider's bucket get looser bounds, as the reference manual documents.
	for _, c := range cases(expectation{2000, 0.97, 0.06}, expectation{20_000, 0.75, 1}) {
		for _, sendsRetryAfter := range cases(false, true) {
			t.Run(fmt.Sprint(c.size, sendsRetryAfter), func(t *testing.T) {
				w := newSharedBucketWorld(t, 7, "  - {name: tokens, limit: 200000 tokens/min, adapt: true, tenants: {fair: true}}\n")
				p := &smallProvider{accepts: 0.4 * providerTokens, sendsRetryAfter: sendsRetryAfter}
				w.answers = func(h *engine.Host, bill *cost.Bill, first, tokens int64) bool {
					return p.answer(w, h, bill, first, tokens)
				}
				w.flood(0, "batch", c.size)
				w.trickle(1, "search", 200, 2*time.Second)
				w.Run(settle)
				p.calls = 0
				p.refused = 0
				p.tokens = 0
				w.Run(minutes * time.Minute)
				used, refused := p.tokens/(minutes*p.accepts), p.refused/p.calls
				t.Logf("used %.3f, refused %.3f", used, refused)
				if used < c.used || refused > c.refused {
					t.Errorf("want %+v", c)
				}
			})
		}
	}
}
