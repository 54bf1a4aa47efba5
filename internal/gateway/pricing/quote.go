package pricing

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/base/money"
)

// Mode holds the options of a call that select among a model's rates. All are in lower case, and
// the zero value is the standard mode.
type Mode struct {
	Tier Tier
	// Speed and Geo name multipliers in the entry's provider_specific_entry, such as fast and us.
	Speed, Geo string
	// Region is set if the call went to a regional endpoint, for which some models cost more.
	Region     string
	SearchSize string // low, medium or high
	Resolution string // of a video, such as 1080p
}

// Quote is the price of one call.
type Quote struct {
	Tokens Tokens
	Costs  Costs
	// Inferred has the kinds whose rate in the call's mode is not in the price list, or is uncertain.
	Inferred KindSet
	// Unpriced names each option or kind that has no price at all, as in tier:turbo.
	Unpriced []string
}

// Quote prices the usage of one or more calls, whose prompts it takes to be equally long. A nil
// Price returns the counts without costs.
func (p *Price) Quote(t *Tokens, calls int64, m *Mode) Quote {
	q := Quote{Tokens: *t}
	var prompt int64
	for k := range Kinds {
		if PromptKinds.Has(k) {
			prompt = money.Add(prompt, t[k])
		}
		if t[k] > 0 && optionalKinds.Has(k) && !p.pricesSeparately(k) {
			q.Tokens[k.General()], q.Tokens[k] = money.Add(q.Tokens[k.General()], t[k]), 0
		}
	}
	if p == nil || p.Free() {
		return q
	}
	tier, multiplier, unknown := p.resolve(m)
	q.Unpriced = unknown
	// A sum does not show which of its prompts were above a threshold.
	mayDiffer := calls > 1 && slices.ContainsFunc(p.rates, func(r rate) bool { return r.above > 0 && prompt > int64(r.above) })
	for k := range Kinds {
		if q.Tokens[k] <= 0 {
			continue
		}
		var r Rate
		var known bool
		if k.IsToken() {
			r, known = p.tokenRate(k, tier, prompt/calls)
			r = r.scaled(multiplier, unity)
			if !known || unknown != nil || mayDiffer {
				q.Inferred |= 1 << k
			}
			known = !p.lacksWriteRate(k)
		} else {
			r, known = p.unitRate(k, tier, m)
		}
		q.Costs[k] = r.Times(q.Tokens[k])
		if !known {
			q.Unpriced = append(q.Unpriced, "usage:"+k.String())
		}
	}
	return q
}

// CheckOptions returns an error, meant for the client, if a mode or one of the fees has no price, so that
// a call with it would be billed too low.
func (p *Price) CheckOptions(m *Mode, fees KindSet) error {
	if p.Free() {
		return nil
	}
	surcharged := *m
	if slices.Contains(tiersWithoutSurcharge, m.Tier) {
		surcharged.Tier = Standard
	}
	if _, _, unknown := p.resolve(&surcharged); unknown != nil {
		return fmt.Errorf("this model has no price for %.80q; remove that option, or the operator can add its price to prices.file", unknown[0])
	}
	for k := range Kinds {
		if !fees.Has(k) || p.Lists(k, Standard) {
			continue
		}
		where := "prices.file"
		if k == Searches {
			where = "the model in prices.models"
		}
		return fmt.Errorf("this model has no price for %v; remove that tool, or the operator can add its price to %s", k, where)
	}
	return nil
}

// pricesSeparately reports whether k's standard rate differs from that of its general kind. p may be nil.
func (p *Price) pricesSeparately(k Kind) bool {
	return p != nil && p.Standard(k) != p.Standard(k.General())
}

// lacksWriteRate reports whether k is a write to the cache whose rate has to be derived from that
// of the input.
func (p *Price) lacksWriteRate(k Kind) bool {
	switch k {
	case CacheWrite12Hours:
		return !p.Charges(k)
	case CacheWrite: // a listed rate of 0 is valid
		return !p.Lists(k, Standard)
	default:
		return false
	}
}

// resolve returns the tier whose rates apply in a mode, the multiplier for the rates of tokens, and
// the options that have no price. A table may give an option either as a tier or as a multiplier.
func (p *Price) resolve(m *Mode) (tier Tier, multiplier Rate, unknown []string) {
	multiplier = unity
	for _, option := range [...]struct{ label, name string }{{"tier:", string(m.Tier)}, {"speed:", m.Speed}, {"geo:", m.Geo}} {
		switch name := Tier(option.name); {
		case TierOf(option.name) == Standard, name == "global", name == "not_available":
		case tier == Standard && m.maySelect(name) && p.hasTier(name):
			tier = name
		case p.multipliers[option.name] > 0:
			multiplier = multiplier.scaled(p.multipliers[option.name], unity)
		case name == "fast" && m.Tier == name && p.hasTier(Priority): // OpenAI has two names for this tier
			tier = Priority
		default:
			unknown = append(unknown, option.label+option.name)
			if name == m.Tier && !slices.Contains(tiersWithoutSurcharge, name) {
				tier = p.dearestTier()
			}
		}
	}
	if m.Region != "" {
		if uplift := max(p.multipliers[regionUplift+m.Region], p.multipliers[endpointUplift]); uplift > 0 {
			multiplier = multiplier.scaled(uplift, unity)
		}
	}
	return tier, multiplier, unknown
}

// maySelect reports whether one of m's options may select the tier that has its name. A speed or a
// geography cannot select the discounted tiers, Flex and Batch.
func (m *Mode) maySelect(name Tier) bool {
	return name == m.Tier || name != Flex && name != Batch
}

// tiersWithoutSurcharge are discounted or prepaid.
var tiersWithoutSurcharge = []Tier{Flex, "scale", "reserved", "provisioned", "provisioned_throughput"}

func (p *Price) hasTier(tier Tier) bool {
	return tier == Batch || slices.ContainsFunc(p.rates, func(r rate) bool { return r.tier == tier && r.kind.IsToken() })
}

func (p *Price) dearestTier() Tier {
	dearest, _ := p.find(Input, Standard, 0)
	for _, r := range p.rates {
		if r.kind == Input && r.above == 0 && r.Rate > dearest.Rate {
			dearest = r
		}
	}
	return dearest.tier
}

// unitRate returns the rate of a kind that is not a token.
func (p *Price) unitRate(k Kind, tier Tier, m *Mode) (Rate, bool) {
	switch {
	case k == Searches:
		tier = Tier(m.SearchSize)
	case k == OutputSeconds && m.Resolution != "":
		tier = Tier(m.Resolution)
	}
	r, found := p.find(k, tier, 0)
	if !found {
		r, found = p.find(k, Standard, 0)
	}
	return r.Rate, found
}
