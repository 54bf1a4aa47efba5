// Package audit measures how much extra throughput an abusive client can gain under a
// configuration. It implements subak audit.
//
// In each class, one tenant (the attacker) competes with four honest tenants, once honestly and
// once with each abuse strategy. The gain is the ratio of the attacker's throughput in the two
// runs. Complete nodes decide the requests in virtual time (package engine). The frontends (HTTP
// listeners and Envoy services) do not run, but their settings determine which properties of a
// request a client can choose. docs/guides/audit.md describes the strategies.
//
// # Files
//
//   - audit.go: [Run], the report, and the search for a setting that removes a gain.
//   - strategy.go: the abuse strategies and their remedies.
//   - class.go, frontends.go and round.go: the audit of one class of a budget.
//   - keys.go: the audit of one key limit.
//   - textbook*.go: the same strategies against well-known rate limiters and allocation rules,
//     whose gains are known from theory and give a scale for the gains of an audit.
package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim"
)

// Options control an audit.
type Options struct {
	Seed     uint64
	MaxGain  float64             // the audit fails if a strategy multiplies throughput by more than this
	Progress func(done, all int) // counts strategies over all classes; may be nil
}

// Report is the result of an audit.
type Report struct {
	Seed    uint64  `json:"seed"`
	MaxGain float64 `json:"max_gain"`
	Over    int     `json:"over"` // the number of lines above MaxGain
	Classes []Class `json:"classes"`
	// KeyLimits has one entry per key limit. Its Class field is the limit's name, and Budget is
	// empty.
	KeyLimits []Class  `json:"key_limits,omitempty"`
	Skipped   []string `json:"skipped,omitempty"`
}

// Class is the result for one class.
type Class struct {
	Budget string   `json:"budget"`
	Class  string   `json:"class"`
	Unit   string   `json:"unit"`
	Notes  []string `json:"notes,omitempty"` // assumptions that the audit made for this class
	Lines  []Line   `json:"strategies"`
}

// Line is the result of one abuse strategy. Without and With are the attacker's throughput without
// and with the strategy, in units per second.
type Line struct {
	Strategy string  `json:"strategy"`
	Without  float64 `json:"without"`
	With     float64 `json:"with"`
	Gain     float64 `json:"gain"`
	Over     bool    `json:"over"`
	// Setting is the configuration change that reduced the gain to GainAfter. It is empty unless
	// Over is set and the audit found such a change.
	Setting   string   `json:"setting,omitempty"`
	GainAfter *float64 `json:"gain_after,omitempty"`
}

// Run audits every class and key limit of a validated configuration.
func Run(ctx context.Context, cfg *config.Config, o Options) (*Report, error) {
	r := &Report{Seed: o.Seed, MaxGain: o.MaxGain}
	var games []*classAudit
	for b := range cfg.Budgets {
		for k := range cfg.Budgets[b].Classes {
			games = append(games, newClassAudit(cfg, b, k, o.Seed))
		}
	}
	for i, g := range games {
		c, err := g.audit(ctx, o.MaxGain, func(done int) {
			if o.Progress != nil {
				o.Progress(i*len(strategies)+done, len(games)*len(strategies))
			}
		})
		if _, ok := errors.AsType[skipReason](err); ok {
			r.Skipped = append(r.Skipped, fmt.Sprintf("%s/%s: %v", c.Budget, c.Class, err))
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", c.Budget, c.Class, err)
		}
		r.Classes = append(r.Classes, c)
	}
	for _, l := range cfg.KeyPolicy() {
		if len(l.Default.Amounts) == 0 {
			r.Skipped = append(r.Skipped, fmt.Sprintf("key limit %s: its limit is %v", l.Name, l.Default))
			continue
		}
		c, err := newKeyAudit(cfg, l, o.Seed).audit(ctx, o.MaxGain)
		if err != nil {
			return nil, err
		}
		r.KeyLimits = append(r.KeyLimits, c)
	}
	for _, c := range slices.Concat(r.Classes, r.KeyLimits) {
		for _, l := range c.Lines {
			if l.Over {
				r.Over++
			}
		}
	}
	if len(r.Classes)+len(r.KeyLimits) == 0 {
		return nil, fmt.Errorf("no class can be audited: %s", strings.Join(r.Skipped, "; "))
	}
	return r, nil
}

// skipReason is an error that explains why a class cannot be audited.
type skipReason string

func (u skipReason) Error() string { return string(u) }

func (g *classAudit) audit(ctx context.Context, maxGain float64, progress func(done int)) (Class, error) {
	c := Class{Budget: g.budget.Name, Class: g.budget.Classes[g.class].Name, Unit: string(g.budget.Limit.Unit), Notes: g.notes()}
	if g.frontends.pacesOnly {
		return c, skipReason("its budget only paces responses")
	}
	if g.period > maxPeriodSeconds {
		return c, skipReason("it allows fewer than 100 requests an hour, too few to measure")
	}
	c.Lines = make([]Line, len(strategies))
	errs := make([]error, len(strategies))
	progress(0)
	err := sim.Parallel(ctx, runtime.GOMAXPROCS(0), len(strategies), func(done, _ int) { progress(done) }, func(i int) error {
		// Errors are stored by index, so that the reported error does not depend on which worker
		// fails first.
		c.Lines[i], errs[i] = g.evaluate(ctx, strategies[i], maxGain)
		return nil
	})
	return c, cmp.Or(err, cmp.Or(errs...))
}

// evaluate measures the gain of a strategy. If the gain exceeds maxGain, it searches for the
// smallest set of remedies that brings the gain within maxGain.
func (g *classAudit) evaluate(ctx context.Context, s strategy, maxGain float64) (Line, error) {
	l, err := g.compare(ctx, g.policy, s)
	if l.Over = l.Gain > maxGain; err != nil || !l.Over {
		return l, err
	}
	for _, c := range changesOf(g.policy, s.remedies) {
		after, err := g.sizedFor(c.policy).compare(ctx, c.policy, s)
		if err != nil {
			return l, err
		}
		if after.Gain <= maxGain {
			l.Setting, l.GainAfter = strings.Join(c.settings, " + "), &after.Gain
			break
		}
	}
	return l, nil
}

// change is a policy with some remedies applied, and the descriptions of those remedies.
type change struct {
	policy   auditPolicy
	settings []string
}

// changesOf returns every distinct policy that results from applying one or more remedies to p,
// ordered by the number of remedies.
func changesOf(p auditPolicy, remedies []remedy) []change {
	all := []change{{policy: p}}
	for i := 0; i < len(all); i++ {
		for _, r := range remedies {
			next := all[i]
			r.apply(&next.policy)
			next.settings = append(slices.Clone(next.settings), r.advice(next.policy))
			if !slices.ContainsFunc(all, func(c change) bool { return c.policy == next.policy }) {
				all = append(all, next)
			}
		}
	}
	return all[1:]
}

// compare measures the attacker's throughput when honest and with the most profitable variant of
// strategy s.
func (g *classAudit) compare(ctx context.Context, p auditPolicy, s strategy) (Line, error) {
	l := Line{Strategy: s.name}
	// Limits per tenant and per node can make a tenant's fair rate much smaller than the class's
	// capacity suggests. A calibration run measures the fair rate first. Honest clients scale their
	// load to it, so that they do not send enough to exceed a retry budget.
	lenient := p
	lenient.retryBudget = 0
	first, err := g.measure(ctx, round{policy: lenient, fairRate: g.capacity / tenants})
	if err != nil {
		return l, err
	}
	if first.all == 0 {
		return l, skipReason("it admits nothing")
	}
	r := round{p, s.honest, first.all / tenants}
	if first.all > 0.95*g.capacity {
		r.fairRate = g.capacity / tenants // so that the cached calibration round also serves as the honest round
	}
	honest, err := g.measure(ctx, r)
	if err != nil {
		return l, err
	}
	for _, r.attacker = range s.abuses {
		got, err := g.measure(ctx, r)
		if err != nil {
			return l, err
		}
		l.With = max(l.With, got.attacker)
	}
	l.Without = honest.attacker
	oneRequest := float64(g.cost()) / (measuredPeriods * g.period) // the lowest measurable rate; avoids a division by zero
	l.Gain = math.Round(100*l.With/max(l.Without, oneRequest)) / 100
	return l, nil
}
