package modelcall

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// CostMeter converts the tokens of one call into money, for key limits in dollars and for the
// monthly bill. It uses the prices that were current when the call arrived. A nil
// CostMeter reports and checks nothing.
type CostMeter struct {
	store      *spending.Store
	list       *pricing.List  // nil if no prices are configured
	price      *pricing.Price // the model's price; nil if no prices are configured
	team       string
	llmRequest llm.Request
}

// NewCostMeter looks up the price for a request whose tokens will be measured. If prices are
// configured and the model has none, it returns an error that is meant for the client.
func NewCostMeter(store *spending.Store, list *pricing.List, team string, req *llm.Request) (t *CostMeter, err error) {
	t = &CostMeter{store: store, list: list, team: team}
	if req != nil {
		t.llmRequest = *req
	}
	if t.llmRequest.Free {
		return nil, nil
	}
	if store.Expect(); list != nil {
		t.price, err = spending.PriceOf(list, &t.llmRequest)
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
	if t.llmRequest.Trains && !t.price.Free() {
		keys.AddCost(unknownPrice())
	} else if forPrompt, forOutput := spending.Estimate(t.price, &t.llmRequest); forPrompt > 0 || forOutput > 0 {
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

// Settle implements [charging.Pricer].
func (t *CostMeter) Settle(keys *keycheck.Check, tenant string, u llm.Usage) {
	c := spending.CallOf(t.list, t.price, &t.llmRequest, &u)
	c.Team, c.Tenant = t.team, tenant
	keys.Settle(policy.Priced, t.store.Add(time.Now(), &c))
}

// SentTo implements [charging.Pricer].
func (t *CostMeter) SentTo(host string) { t.llmRequest.Region = llm.RegionOf(host) }

// PriceOf implements [charging.Pricer].
func (t *CostMeter) PriceOf(u llm.Usage) int64 {
	if t.price == nil {
		return 0
	}
	c := spending.CallOf(t.list, t.price, &t.llmRequest, &u)
	return c.Cost().CeilMicro()
}
