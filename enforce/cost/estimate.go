package cost

import (
	"cmp"
	"sync/atomic"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// Tariff estimates the costs of requests under one [Rule], and tracks the recent costs of each
// tenant for that purpose. It is safe for concurrent use.
type Tariff struct {
	rule Rule
	// recent is a hash table with one word per tenant: the high bits hold part of the tenant's
	// hash, and the low bits its mean cost. A tenant that is evicted by a collision is treated as
	// new. It is nil unless the estimate is ByRecent.
	recent []atomic.Uint64
	// provider is the llm.Provider that sent the last measured response.
	provider atomic.Uint32
}

const (
	recentSlots = 4096
	meanMask    = 1<<41 - 1 // wide enough for enforce.MaxCost
	// meanDivisor sets the smoothing of the moving mean: the newest cost has the weight
	// 1/meanDivisor.
	meanDivisor = 4
	// defaultOutput is the number of output tokens expected of a new tenant, about a page of text.
	defaultOutput = 500
)

// NewTariff returns a tariff for a rule, which must be valid.
func NewTariff(r Rule) *Tariff {
	r.Cost = max(r.Cost, 1)
	r.Max = max(r.Max, r.Cost)
	if r.Unreported == 0 && r.Estimate != ByModel {
		r.Unreported = r.Cost
	}
	t := &Tariff{rule: r}
	if r.Estimate == ByRecent {
		t.recent = make([]atomic.Uint64, recentSlots)
	}
	return t
}

func (t *Tariff) estimate(tenant uint64, bodyBytes int64, ask *llm.Request) int64 {
	if t.rule.Estimate == ByModel && ask != nil {
		return min(max(t.byModel(ask, ask.Input()), 1), t.rule.Max)
	}
	if t.rule.Estimate == ByBody {
		return t.byBody(bodyBytes, ask)
	}
	if t.rule.Estimate == ByRecent {
		if mean, known := t.mean(tenant); known {
			return mean
		}
		// Estimate high, because a new tenant may start many requests before the cost of the first
		// is known.
		return min(2*t.rule.Cost, t.rule.Max)
	}
	return t.rule.Cost
}

// byModel estimates a call whose prompt counts as the given input.
func (t *Tariff) byModel(req *llm.Request, input int64) int64 {
	output := cmp.Or(req.Forecast.Output, defaultOutput)
	if t.rule.Measure != Tokens { // providers with separate input and output limits count output as it is generated
		return t.rule.Measure.of(input, req.Output(output))
	}
	return req.Reserved(cmp.Or(req.Provider, llm.Provider(t.provider.Load())), input, output)
}

// markGuesses tells admission how far it may trust the estimate of a prompt. req may be nil.
func (t *Tariff) markGuesses(ticket *enforce.Ticket, req *llm.Request) {
	if req == nil || t.rule.Estimate != ByModel || t.rule.Measure == OutputTokens {
		return
	}
	ticket.Guessed, ticket.Unsure = req.Forecast.Added, req.Forecast.Unsure
	if ticket.Unsure {
		ticket.Guessed = ticket.Extra
	}
}

// byBody estimates by size. A model request counts as if it had no JSON escapes, which some clients
// use for all characters outside ASCII.
func (t *Tariff) byBody(bytes int64, req *llm.Request) int64 {
	if req != nil {
		bytes -= req.EscapeBytes
	}
	return min(t.rule.Cost+t.rule.unitsOf(bytes), t.rule.Max)
}

func (t *Tariff) mean(tenant uint64) (mean int64, known bool) {
	word := t.recent[tenant%recentSlots].Load()
	return int64(word & meanMask), word != 0 && word&^meanMask == tenant&^meanMask
}

// updateMean adds a cost to a tenant's moving mean. Concurrent updates may overwrite each other,
// which is harmless for an estimate.
func (t *Tariff) updateMean(tenant uint64, cost int64) {
	if mean, known := t.mean(tenant); known {
		cost = mean + (cost-mean)/meanDivisor
	}
	t.recent[tenant%recentSlots].Store(tenant&^meanMask | uint64(cost))
}
