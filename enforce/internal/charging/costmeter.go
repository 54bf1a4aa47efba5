package charging

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// defaultOutput is the number of output tokens for which money is reserved if a call sets no limit.
const defaultOutput = 1024

// CostMeter converts the tokens of one call into money, for key limits in dollars and for the
// monthly bill. It uses the prices that were current when the call arrived. It is nil for a request
// that calls no model, and its methods then do nothing.
type CostMeter struct {
	store      *spending.Store
	list       *pricing.List  // nil if no prices are configured
	price      *pricing.Price // the model's price; nil if no prices are configured
	team       string
	llmRequest llm.Request
}

// NewCostMeter looks up the price for a request whose tokens will be measured. If prices are
// configured and the model has none, it returns an error that is meant for the client.
func NewCostMeter(store *spending.Store, list *pricing.List, f *match.Request) (t *CostMeter, err error) {
	t = &CostMeter{store: store, list: list, team: f.Team}
	if f.LLM != nil {
		t.llmRequest = *f.LLM
	}
	if t.llmRequest.Free {
		return nil, nil
	}
	if store.Expect(); list != nil {
		t.price, err = list.Find(t.llmRequest.Model)
	}
	return t, err
}

// ReportTo adds the call's estimated cost in money to keys, the check of the request's
// per-key limits. A model with a price of 0 is not charged at all, so even a key that has exhausted
// its limit may call that model.
func (t *CostMeter) ReportTo(keys *keycheck.Check) {
	if t == nil || t.price == nil {
		return
	}
	output := cmp.Or(t.llmRequest.MaxOutput, defaultOutput)
	if t.llmRequest.API == llm.Embeddings {
		output = 0
	}
	if forPrompt, forOutput := t.price.Estimate(max(t.llmRequest.Prompt, 1), output); forPrompt > 0 || forOutput > 0 {
		keys.AddCost(keycheck.Cost{Budget: policy.Priced, Units: max(forPrompt, 1), OutputMargin: forOutput, Varies: true})
	}
}

// CheckPrice returns an error for the client if a limit in dollars applies, but this node has no
// prices. That can happen if the limit was configured in another node's file.
func (t *CostMeter) CheckPrice(keys *keycheck.Check) (err error) {
	if t != nil && t.price == nil && keys.Enforces(policy.Priced) {
		_, err = t.list.Find(t.llmRequest.Model)
	}
	return err
}

// settle adds the usage of a call to the monthly bill, and replaces the estimate on its key limits
// with the actual cost.
func (t *CostMeter) settle(keys *keycheck.Check, tenant string, u llm.Usage) {
	if t == nil {
		return
	}
	c := spending.Call{
		Team: t.team, Tenant: tenant, Model: cmp.Or(t.llmRequest.Model, u.Model), Price: t.price, Tier: pricing.TierOf(u.Tier), Estimated: u.Estimated,
		Tokens: tokensOf(&u),
	}
	// Only the default price matched, but the response may name the real model behind an alias.
	if t.price != nil && t.price.Name == "" {
		c.Price = cmp.Or(t.list.Lookup(u.Model), t.price)
	}
	var micro int64
	if c.Tokens != (pricing.Tokens{}) {
		micro = t.store.Add(time.Now(), &c)
	}
	keys.Settle(policy.Priced, micro)
}

func tokensOf(u *llm.Usage) pricing.Tokens {
	reasoning := min(u.Reasoning, u.Output)
	return pricing.Tokens{
		pricing.Input: u.Input, pricing.CachedInput: u.CachedInput, pricing.CacheWrite: u.CacheWrite, pricing.CacheWriteHour: u.CacheWriteHour,
		pricing.AudioInput: u.AudioInput, pricing.Output: u.Output - reasoning, pricing.Reasoning: reasoning,
		pricing.AudioOutput: u.AudioOutput, pricing.ImageOutput: u.ImageOutput, pricing.Searches: u.Searches,
	}
}
