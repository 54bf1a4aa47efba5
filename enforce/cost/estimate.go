package cost

import (
	"cmp"
	"sync/atomic"

	"github.com/subak-io/subak/internal/gateway/llm"
)

// Tariff is a rule together with what it has learned about tenants. It is safe for
// concurrent use.
type Tariff struct {
	rule Rule
	// recent has a word for each tenant: some bits of its hash above its mean cost. A
	// tenant that loses its slot to another counts as new. With ByModel it is the mean output.
	recent []atomic.Uint64
	// provider is the llm.Provider that gave the last answer.
	provider atomic.Uint32
}

const (
	recentSlots = 4096
	meanMask    = 1<<41 - 1 // has room for enforce.MaxCost
	// meanDivisor is the inverse weight of the newest cost in the mean.
	meanDivisor = 4
	// defaultOutput is the output that is expected of a new tenant: a page of text.
	defaultOutput = 500
)

// NewTariff returns the tariff of a valid rule.
func NewTariff(r Rule) *Tariff {
	r.Cost = max(r.Cost, 1)
	r.Max = max(r.Max, r.Cost)
	if r.Unreported == 0 && r.Estimate != ByModel {
		r.Unreported = r.Cost
	}
	t := &Tariff{rule: r}
	if r.Estimate >= ByRecent {
		t.recent = make([]atomic.Uint64, recentSlots)
	}
	return t
}

func (t *Tariff) estimate(tenant uint64, bodyBytes int64, ask *llm.Request) int64 {
	if t.rule.Estimate == ByModel && ask != nil {
		return min(max(t.byModel(ask, t.output(tenant)), 1), t.rule.Max)
	}
	if t.rule.Estimate == ByBody {
		return t.byBody(bodyBytes)
	}
	if t.rule.Estimate == ByRecent {
		if mean, known := t.mean(tenant); known {
			return mean
		}
		// A new tenant may start many requests before the first shows its cost.
		return min(2*t.rule.Cost, t.rule.Max)
	}
	return t.rule.Cost
}

func (t *Tariff) byModel(req *llm.Request, typicalOutput int64) int64 {
	if t.rule.Measure != Tokens { // those who limit the two apart count output as it comes
		return t.rule.Measure.of(req.Prompt, req.Output(typicalOutput))
	}
	return req.Reserved(cmp.Or(req.Provider, llm.Provider(t.provider.Load())), typicalOutput)
}

// output returns the output to expect of a tenant's call.
func (t *Tariff) output(tenant uint64) int64 {
	if t.rule.Estimate == ByModel {
		if mean, known := t.mean(tenant); known {
			return mean
		}
	}
	return defaultOutput
}

func (t *Tariff) byBody(bytes int64) int64 {
	return min(t.rule.Cost+t.rule.unitsOf(bytes), t.rule.Max)
}

func (t *Tariff) mean(tenant uint64) (mean int64, known bool) {
	word := t.recent[tenant%recentSlots].Load()
	return int64(word & meanMask), word != 0 && word&^meanMask == tenant&^meanMask
}

// updateMean may lose one of two concurrent costs, which is harmless for an estimate.
func (t *Tariff) updateMean(tenant uint64, cost int64) {
	if mean, known := t.mean(tenant); known {
		cost = mean + (cost-mean)/meanDivisor
	}
	t.recent[tenant%recentSlots].Store(tenant&^meanMask | uint64(cost))
}
