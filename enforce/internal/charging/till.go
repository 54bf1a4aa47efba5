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

// defaultOutput is the tokens for which money is held back if a call sets no bound.
const defaultOutput = 1024

// CostMeter turns the tokens of one call into money: for key limits in dollars, and for the month's
// bill. It keeps the prices that were in force when the call arrived. It is nil for a request that
// uses no model, and its methods then do nothing.
type CostMeter struct {
	store      *spending.Store
	list       *pricing.List  // nil without prices
	price      *pricing.Price // likewise
	team       string
	llmRequest llm.Request
}

// NewCostMeter returns the till of a request whose tokens will be measured. If there are prices, its
// model must have one; the error says so to the client.
func NewCostMeter(store *spending.Store, list *pricing.List, f *match.Request) (t *CostMeter, err error) {
	t = &CostMeter{store: store, list: list, team: f.Team}
	if f.Ask != nil {
		t.llmRequest = *f.Ask
	}
	if t.llmRequest.Free {
		return nil, nil
	}
	if store.Expect(); list != nil {
		t.price, err = list.Find(t.llmRequest.Model)
	}
	return t, err
}

// ReportTo tells a tab the estimate. A model whose price is 0 costs its keys nothing, even spent ones.
func (t *CostMeter) ReportTo(hold *keycheck.Tab) {
	if t == nil || t.price == nil {
		return
	}
	output := cmp.Or(t.llmRequest.MaxOutput, defaultOutput)
	if t.llmRequest.API == llm.Embeddings {
		output = 0
	}
	if forPrompt, forOutput := t.price.Estimate(max(t.llmRequest.Prompt, 1), output); forPrompt > 0 || forOutput > 0 {
		hold.Charged(keycheck.Cost{Budget: policy.Priced, Units: max(forPrompt, 1), Hold: forOutput, Varies: true})
	}
}

// CheckPrice returns an error for the client if a limit in dollars applies at a node without prices.
// That happens when the limit came from another node's file.
func (t *CostMeter) CheckPrice(hold *keycheck.Tab) (err error) {
	if t != nil && t.price == nil && hold.Enforces(policy.Priced) {
		_, err = t.list.Find(t.llmRequest.Model)
	}
	return err
}

// settle books what a call has used, and makes its keys pay that in place of the estimate.
func (t *CostMeter) settle(hold *keycheck.Tab, tenant string, u llm.Usage) {
	if t == nil {
		return
	}
	c := spending.Call{
		Team: t.team, Tenant: tenant, Model: cmp.Or(t.llmRequest.Model, u.Model), Price: t.price, Tier: pricing.TierOf(u.Tier), Estimated: u.Estimated,
		Tokens: tokensOf(&u),
	}
	if t.price != nil && t.price.Name == "" { // the answer may name the model behind an alias
		c.Price = cmp.Or(t.list.Lookup(u.Model), t.price)
	}
	var micro int64
	if c.Tokens != (pricing.Tokens{}) {
		micro = t.store.Add(time.Now(), &c)
	}
	hold.Settle(policy.Priced, micro)
}

func tokensOf(u *llm.Usage) pricing.Tokens {
	reasoning := min(u.Reasoning, u.Output)
	return pricing.Tokens{
		pricing.Input: u.Input, pricing.CachedInput: u.CachedInput, pricing.CacheWrite: u.CacheWrite, pricing.CacheWriteHour: u.CacheWriteHour,
		pricing.AudioInput: u.AudioInput, pricing.Output: u.Output - reasoning, pricing.Reasoning: reasoning,
		pricing.AudioOutput: u.AudioOutput, pricing.ImageOutput: u.ImageOutput, pricing.Searches: u.Searches,
	}
}
