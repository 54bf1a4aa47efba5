package gate

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/cost"
)

// Charge is what a request pays to one more class. All charges of a request are made, or
// none. A Charge that names the request's own target replaces that target's cost.
//
// A forward-auth check sees no body and no answer, so it pays Cost.
type Charge struct {
	Budget, Class string
	cost.Rule
	// Timeout cuts a measured request that takes longer in all. 0 means never.
	Timeout time.Duration
	// AskUsage makes OpenAI's completion streams report their usage; see askusage.go.
	AskUsage bool
}

// tariff is a compiled Charge whose cost varies.
type tariff struct {
	*cost.Tariff
	cfg    Charge
	counts *costCounts
}

// costCounts are the requests that have ended and what they paid, by outcome.
type costCounts [cost.Outcomes]struct{ requests, units atomic.Int64 }

// withCharges adds a rule's charges to c, or the listener's if the rule's are nil. Like
// Gate.charge, it returns the zero charge if a budget is missing.
func (g *Gate) withCharges(c charge, list []Charge) (charge, error) {
	if list == nil {
		list = g.cfg.Charges
	}
	for i, cfg := range list {
		to, err := g.target(Target{Budget: cfg.Budget, Class: cfg.Class})
		if err := errors.Join(err, cfg.Validate()); err != nil {
			return charge{}, fmt.Errorf("charges[%d]: %w", i, err)
		}
		switch next := (charge{to: to, cost: max(cfg.Cost, 1), tenant: c.tenant, tariff: g.tariff(cfg)}); {
		case to == nil || c.to == nil:
			return charge{}, nil
		case to == c.to:
			c.cost, c.tariff = next.cost, next.tariff
		default:
			last := &c
			for last.next != nil {
				last = last.next
			}
			last.next = &next
		}
	}
	return c, nil
}

// tariff returns nil for a fixed cost. Equal charges share a tariff, also with earlier
// gates, so that a reload keeps the estimates.
func (g *Gate) tariff(cfg Charge) *tariff {
	if !cfg.Varies() {
		return nil
	}
	key := fmt.Sprintf("%#v", cfg)
	t := g.tally.tariffs[key]
	if t == nil {
		t = &tariff{cost.NewTariff(cfg.Rule), cfg, entry(g.tally.costs, cfg.Budget)}
		g.tally.tariffs[key] = t
	}
	g.costs[cfg.Budget] = t.counts
	return t
}

// styleOf returns the problem documents that a listener's clients can read.
func styleOf(cfg *Config) answer.Style {
	forModel := func(list []Charge) bool {
		return slices.ContainsFunc(list, func(c Charge) bool { return countsTokens(&c) })
	}
	if forModel(cfg.Charges) || slices.ContainsFunc(cfg.Rules, func(r Rule) bool { return forModel(r.Charges) }) {
		return answer.WithError
	}
	return answer.Plain
}
