package pricing

import (
	"math"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/internal/base/money"
)

// Tier is the suffix of a price field, which selects among the rates of one kind. For tokens it is
// a provider's service tier. It can also be the resolution of a video, or the context size of a
// search.
type Tier string

// The service tiers that have several names. A table may have any others.
const (
	Standard Tier = ""
	Flex     Tier = "flex"
	Priority Tier = "priority"
	Batch    Tier = "batch"
)

// TierOf returns the tier for a lower-case name in a request, a response or a price table.
func TierOf(name string) Tier {
	switch name {
	case "auto", "default", "standard", "standard_only", "unspecified":
		return Standard
	case "batches":
		return Batch
	}
	return Tier(name)
}

// Price holds the rates of one model.
type Price struct {
	// Name is the name of the entry in the price list. It is empty for the default price.
	Name string
	// ByTokens is set if the model has prices for its input and output tokens.
	ByTokens bool
	// Unit, unless it is zero, measures the calls that are not billed by their tokens.
	Unit Kind
	// OutputKind, unless it is zero, is the only kind of token that the model is meant to generate.
	OutputKind Kind
	// SearchUnit is the table's web_search_billing_unit: per_query, per_prompt or "".
	SearchUnit string
	// Ignored lists the price fields of the table's entry that have no effect.
	Ignored []string

	provider    string
	rates       []rate
	multipliers map[string]Rate // by speed, geography or region, in units of 1/unity
}

// unity is the multiplier that changes nothing.
const unity Rate = 1_000_000

// rate is the price of one kind in one tier. It applies to the entire count of a call whose prompt
// has more than `above` tokens.
type rate struct {
	Rate
	tier  Tier
	above int32
	kind  Kind
}

// NewPrice returns a price without service tiers. Kinds of token that are missing from rates fall
// back to the Input or Output rate.
func NewPrice(name string, rates map[Kind]Rate) *Price {
	p := &Price{Name: name, ByTokens: true}
	for k := range Kinds {
		if r, ok := rates[k]; ok {
			p.rates = append(p.rates, rate{Rate: r, kind: k})
		}
	}
	return p
}

// Charges reports whether the model has a rate above 0 for exactly this kind.
func (p *Price) Charges(k Kind) bool {
	return slices.ContainsFunc(p.rates, func(r rate) bool { return r.kind == k && r.Rate > 0 })
}

// Lists reports whether the model has a rate for exactly this kind and tier.
func (p *Price) Lists(k Kind, tier Tier) bool {
	_, found := p.find(k, tier, 0)
	return found
}

// Free reports whether all rates are 0, which only the operator can configure.
func (p *Price) Free() bool {
	return !slices.ContainsFunc(p.rates, func(r rate) bool { return r.Rate > 0 })
}

// Exceeds reports whether a token of input and one of output cost more than at the other price.
func (p *Price) Exceeds(other *Price) bool {
	return p.Standard(Input)+p.Standard(Output) > other.Standard(Input)+other.Standard(Output)
}

// find returns the rate of exactly this kind and tier that has the highest threshold below prompt.
func (p *Price) find(k Kind, tier Tier, prompt int64) (best rate, found bool) {
	for _, r := range p.rates {
		if r.kind != k || r.tier != tier {
			continue
		}
		applies := r.above == 0 || prompt > int64(r.above) // a rate without a threshold applies even to an empty prompt
		if applies && (!found || r.above >= best.above) {
			best, found = r, true
		}
	}
	return best, found
}

// tokenRate returns the rate of a kind of token. exact is false if the rate had to be inferred.
//
// Tables often omit a combination of kind, tier and threshold. The standard rate is then raised by
// the surcharge that the tier has for shorter prompts, or else for plain tokens. No discount but
// that for batches is extended in this way, so that a gap in the table cannot make a call cheap.
func (p *Price) tokenRate(k Kind, tier Tier, prompt int64) (r Rate, exact bool) {
	plain := Input
	if OutputKinds.Has(k) {
		plain = Output
	}
	standard, listed := p.find(k, Standard, prompt)
	own, inTier := p.find(k, tier, prompt)
	if k == CacheWriteHour {
		if input, _ := p.find(Input, Standard, prompt); !listed && !inTier || max(own.above, standard.above) < input.above {
			r, exact = p.tokenRate(Input, tier, prompt)
			return 2 * r, exact // Anthropic's pricing rule; the table lists this rate for only some models
		}
	}
	switch {
	case inTier && own.above >= standard.above:
		return own.Rate, true
	case !listed && k == plain:
		return 0, true
	case !listed && k == CacheWrite: // providers state writes only if they charge for them, and Anthropic adds a quarter
		r, _ = p.tokenRate(Input, tier, prompt)
		return r.scaled(5, 4), false
	case !listed && k == CacheWrite12Hours:
		r, _ = p.tokenRate(CacheWriteHour, tier, prompt)
		return r, false
	case !listed && k == k.General():
		// A provider that reports cache reads nearly always discounts them, so the table has a gap.
		r, exact = p.tokenRate(plain, tier, prompt)
		return r, exact && (k != CachedInput || p.provider == "")
	case !listed:
		return p.tokenRate(k.General(), tier, prompt)
	case tier == Batch:
		return standard.Rate / 2, slices.Contains(halvingProviders, p.provider)
	case !inTier:
		own, _ = p.find(plain, tier, 0)
	}
	if base, _ := p.find(own.kind, Standard, int64(own.above)+1); own.Rate > base.Rate && base.Rate > 0 {
		return standard.scaled(own.Rate, base.Rate), false
	}
	return standard.Rate, false
}

// halvingProviders are known to charge half for every token of a batch, although the table lists
// that for only some models and kinds. The operator's own prices have no provider.
var halvingProviders = []string{"anthropic", "openai", "azure", ""}

// scaled returns r * num / den, rounded down and capped at maxUnitRate.
func (r Rate) scaled(num, den Rate) Rate {
	hi, lo := bits.Mul64(uint64(r), uint64(num))
	if hi >= uint64(den) {
		return maxUnitRate
	}
	n, _ := bits.Div64(hi, lo, uint64(den))
	return Rate(min(n, uint64(maxUnitRate)))
}

// Standard returns the rate of a kind of token in the standard service tier, without surcharges for
// long prompts.
func (p *Price) Standard(k Kind) Rate {
	r, _ := p.tokenRate(k, Standard, 0)
	return r
}

// Rate is a price in picodollars per token or other unit, which equals microdollars per million.
type Rate int64

// MaxRate is the highest valid rate, one dollar per token.
const MaxRate Rate = money.Dollar * money.PicoInMicro

// maxUnitRate is the highest valid rate of anything else, such as a second of video.
const maxUnitRate = 1000 * MaxRate

// Times returns the price of n tokens.
func (r Rate) Times(n int64) money.Sum {
	hi, lo := bits.Mul64(uint64(r), uint64(max(n, 0)))
	if hi >= money.PicoInMicro/2 {
		return money.Sum{Micro: math.MaxInt64}
	}
	micro, pico := bits.Div64(hi, lo, money.PicoInMicro)
	return money.Sum{Micro: int64(micro), Pico: int64(pico)}
}
