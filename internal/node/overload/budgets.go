package overload

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	budgetsMethod = "budgets.overload"
	budgetsSpan   = time.Minute
	budgetsStep   = 2 * time.Second
)

// BudgetsDeps are the dependencies of Budgets.
type BudgetsDeps struct {
	Cluster
	// InForce returns the budgets, and a function that gives the limit of each in units per second.
	InForce func() (budgets gate.Budgets, limit func(name string) float64)
	// Status needs no figures for individual nodes.
	Status func() api.Status
}

// Budgets keeps the last minute of each budget's counters, and surveys those of all nodes.
type Budgets struct {
	deps   BudgetsDeps
	survey *Survey

	mu      sync.Mutex // guards the fields below
	windows map[string]*Window
	raw     [enforce.MaxClasses]enforce.Counts // a buffer of countsLocked, as is counts
	counts  [enforce.MaxClasses]api.Decisions
}

// NewBudgets registers the RPC handler.
func NewBudgets(deps BudgetsDeps) *Budgets {
	b := &Budgets{deps: deps, windows: map[string]*Window{}}
	b.survey = NewSurvey(deps.Cluster, Source{Method: budgetsMethod, Span: budgetsSpan, Reports: b.reports, Describe: b.describe})
	return b
}

// Run samples the counters until ctx ends.
func (b *Budgets) Run(ctx context.Context) error {
	for {
		b.sample(time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clock.UntilBeat(budgetsStep)):
		}
	}
}

// Collect returns the budgets that refuse most, and the named one too if it has refusals.
func (b *Budgets) Collect(ctx context.Context, budget string) api.Overload {
	if budget == "" {
		return b.survey.Collect(ctx)
	}
	return b.survey.Collect(ctx, Subject{Name: budget})
}

// countsLocked returns a budget's counters, which are valid until the next call.
func (b *Budgets) countsLocked(budget *gate.Budget) []api.Decisions {
	n := len(budget.Classes)
	budget.Limiter.Counts(b.raw[:n])
	for k, c := range b.raw[:n] {
		b.counts[k] = api.Decisions{Admitted: c.Admitted, Refused: c.Refused}
	}
	return b.counts[:n]
}

func (b *Budgets) sample(now time.Time) {
	budgets, _ := b.deps.InForce()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, budget := range budgets {
		switch w, counts := b.windows[budget.Name], b.countsLocked(&budget); {
		case w == nil: // the budget is new, and has counted from 0 since the last sample
			b.windows[budget.Name] = NewWindow(now.Add(-budgetsStep), budgetsSpan, budget.Classes, make([]api.Decisions, len(counts)))
		case w.Continues(budget.Classes, counts):
			w.Note(now, counts)
		default:
			b.windows[budget.Name] = NewWindow(now, budgetsSpan, budget.Classes, counts)
		}
	}
	if len(b.windows) > len(budgets) {
		maps.DeleteFunc(b.windows, func(name string, _ *Window) bool {
			return !slices.ContainsFunc(budgets, func(budget gate.Budget) bool { return budget.Name == name })
		})
	}
}

func (b *Budgets) reports([]Subject) (all []Report) {
	budgets, limit := b.deps.InForce()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, budget := range budgets {
		if w, counts := b.windows[budget.Name], b.countsLocked(&budget); w != nil && w.Continues(budget.Classes, counts) {
			r := w.Report(Subject{Name: budget.Name}, time.Now(), counts)
			if permitted := limit(budget.Name); permitted > 0 {
				r.Weight /= permitted // budgets differ in their units
			}
			all = append(all, r)
		}
	}
	return all
}

func (b *Budgets) describe(subject Subject, sum *api.Overloaded) bool {
	status := b.deps.Status()
	budget := status.Budget(subject.Name)
	if budget == nil || budget.Blocked { // a blocked tenant's refusals are no overload
		return false
	}
	sum.Title = budget.Title
	sum.Unit = budget.Unit
	sum.PeriodSeconds = budget.PeriodSeconds
	sum.Limit = budget.Limit
	sum.Shadow = budget.Shadow
	return true
}
