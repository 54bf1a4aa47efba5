package pricing

// Kind is a kind of token that may have a price of its own. No token is of two kinds. The numbers
// are part of the format of bills.
type Kind uint8

// The kinds. Those of the prompt come first.
const (
	Input Kind = iota
	CachedInput
	CacheWrite
	CacheWriteHour
	AudioInput
	Output
	Reasoning // only of models that price it apart from Output
	AudioOutput
	ImageOutput
	Searches // of the web, by the piece
	Kinds    // their number
)

func (k Kind) String() string {
	return [Kinds]string{"input", "cached_input", "cache_write", "cache_write_hour", "audio_input", "output", "reasoning", "audio_output", "image_output", "searches"}[k]
}

// Tokens is how many there are of each kind.
type Tokens [Kinds]int64

// Tier is a service tier.
type Tier uint8

// The tiers.
const (
	Standard Tier = iota
	Flex
	Priority
	Batch
)

// TierOf returns the tier that an answer names. An unknown one is Standard.
func TierOf(name string) Tier {
	switch name {
	case "flex", "on_demand_flex":
		return Flex
	case "priority", "on_demand_priority":
		return Priority
	case "batch", "batches":
		return Batch
	}
	return Standard
}

// Price is what one model costs.
type Price struct {
	// Name is that of the entry. It is empty for the price of all other models.
	Name  string
	rates []rate
}

// rate applies to all tokens of a kind in calls whose prompt is longer than above.
type rate struct {
	Rate
	above int32
	kind  Kind
	tier  Tier
}

// NewPrice returns a price without tiers. Kinds that are left out cost what Input or Output does.
func NewPrice(name string, rates map[Kind]Rate) *Price {
	p := &Price{Name: name}
	for k := range Kinds {
		if r, ok := rates[k]; ok {
			p.rates = append(p.rates, rate{Rate: r, kind: k})
		}
	}
	return p
}

// find prefers the rate for the longest prompts, and then that of the tier.
func (p *Price) find(k Kind, tier Tier, prompt int64) (best rate, found bool) {
	for _, r := range p.rates {
		applies := r.kind == k && (r.tier == tier || r.tier == Standard) && (r.above == 0 || prompt > int64(r.above))
		if applies && (!found || r.above > best.above || r.above == best.above && r.tier == tier) {
			best, found = r, true
		}
	}
	return best, found
}

func (p *Price) rateOf(k Kind, tier Tier, prompt int64) Rate {
	own, found := p.find(k, tier, prompt)
	usual := Input
	if k >= Output {
		usual = Output
	}
	other, _ := p.find(usual, tier, prompt)
	switch {
	case k == CacheWriteHour && (!found || own.above < other.above):
		return 2 * other.Rate // Anthropic's rule, which the table has for few of its models
	case found || k == Searches:
		return own.Rate
	}
	return other.Rate
}

// Costs returns what each kind of a call's tokens costs. Reasoning becomes Output, unless it has
// another price. A nil price has nothing but that effect.
func (p *Price) Costs(t *Tokens, tier Tier) (costs [Kinds]Sum) {
	var prompt int64
	for k := range Output {
		prompt = Add(prompt, t[k])
	}
	if p == nil || t[Reasoning] > 0 && p.rateOf(Reasoning, Standard, 0) == p.rateOf(Output, Standard, 0) {
		t[Output], t[Reasoning] = Add(t[Output], t[Reasoning]), 0
	}
	for k := range Kinds {
		if p != nil && t[k] > 0 {
			costs[k] = p.rateOf(k, tier, prompt).Times(t[k])
		}
	}
	return costs
}

// Estimate returns the microdollars of a prompt that no cache has, and those of its output.
func (p *Price) Estimate(prompt, output int64) (forPrompt, forOutput int64) {
	return p.rateOf(Input, Standard, prompt).Times(prompt).CeilMicro(), p.rateOf(Output, Standard, prompt).Times(output).CeilMicro()
}
