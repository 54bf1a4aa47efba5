package pricing

// Kind is a category of token that may have its own price. The kinds are disjoint. Their numeric
// values are part of the stored format of bills, and must not change.
type Kind uint8

// The kinds of token. The input kinds come before Output.
const (
	Input Kind = iota
	CachedInput
	CacheWrite
	CacheWriteHour
	AudioInput
	Output
	Reasoning // used only for models that price reasoning differently from Output
	AudioOutput
	ImageOutput
	Searches // web searches, priced per search
	Kinds    // the number of kinds
)

func (k Kind) String() string {
	return [Kinds]string{"input", "cached_input", "cache_write", "cache_write_hour", "audio_input", "output", "reasoning", "audio_output", "image_output", "searches"}[k]
}

// Tokens holds a token count for each kind.
type Tokens [Kinds]int64

// Tier is a provider's service tier, which affects the price.
type Tier uint8

// The service tiers.
const (
	Standard Tier = iota
	Flex
	Priority
	Batch
)

// TierOf parses the service tier named in a provider's response. Unknown names give Standard.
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

// Price holds the token rates of one model.
type Price struct {
	// Name is the name of the entry in the price list. It is empty for the default price.
	Name  string
	rates []rate
}

// rate is the price of one kind of token in one service tier. It applies to all such tokens of a
// call whose prompt has more than `above` tokens.
type rate struct {
	Rate
	above int32
	kind  Kind
	tier  Tier
}

// NewPrice returns a price without service tiers. Kinds that are missing from rates fall back to
// the Input or Output rate.
func NewPrice(name string, rates map[Kind]Rate) *Price {
	p := &Price{Name: name}
	for k := range Kinds {
		if r, ok := rates[k]; ok {
			p.rates = append(p.rates, rate{Rate: r, kind: k})
		}
	}
	return p
}

// find returns the applicable rate with the highest prompt-length threshold. Among equal
// thresholds, it prefers the given tier to Standard.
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
		return 2 * other.Rate // Anthropic's pricing rule; the table lists this rate for only a few models
	case found || k == Searches:
		return own.Rate
	}
	return other.Rate
}

// Costs returns the cost of a call for each kind of token. It modifies t: Reasoning tokens are
// moved to Output, unless the model prices them differently. A nil Price only moves the tokens, and
// returns zero costs.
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

// Estimate returns the cost, in microdollars, of an uncached prompt and of the output, given their
// token counts.
func (p *Price) Estimate(prompt, output int64) (forPrompt, forOutput int64) {
	return p.rateOf(Input, Standard, prompt).Times(prompt).CeilMicro(), p.rateOf(Output, Standard, prompt).Times(output).CeilMicro()
}
