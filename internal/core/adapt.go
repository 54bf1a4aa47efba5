package core

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// This file lowers the limit of each budget with adapt to the rate that its origin can serve. Every
// tick, for each such budget:
//
//	responses seen by the frontends, and peers' reports -> package adapt -> a factor -> [share.Budget.SetFactor]
//
// The factor can only lower a share, so the bound on admissions does not depend on it. The state of
// an origin is keyed by budget name, and so survives config epochs. A node that has just started
// gets the state from its peers' gossip rows (adapt_encoding.go).

// throttleCheckInterval is how often the budgets without adapt are checked for throttling by their
// origin.
const throttleCheckInterval = int64(time.Second)

// AdaptiveBudgets tracks the origins behind a node's budgets, and lowers the shares of the budgets
// that have adapt.
type AdaptiveBudgets struct {
	node    *local.Node
	shares  *share.Set
	record  func(ledger.EpochID) *epoch.Record // returns nil for an unknown epoch
	budgets []*adaptiveBudget

	next              int // index of the last budget considered for a row, for round-robin
	nextThrottleCheck int64
	throttled         map[string]Throttling // by budget name
}

// adaptiveBudget is the state of one budget with adapt.
type adaptiveBudget struct {
	budget   *share.Budget
	id       uint32 // identifies the budget in gossip rows
	observer *adapt.Observer
	follower *adapt.Follower
	state    adapt.State
	// canaryOnly means that adapt is enabled only at this node, which is the canary of a config
	// change. The node alone then sheds the excess load of the entire cluster, so its factor is far
	// lower than all nodes together would need. The factor is therefore not published, and is
	// discarded when the trial ends.
	canaryOnly bool
}

// newAdaptiveBudgets returns an empty set, and registers the extension field that carries its
// reports in the node's gossip rows.
func newAdaptiveBudgets(node *local.Node, shares *share.Set, record func(ledger.EpochID) *epoch.Record) *AdaptiveBudgets {
	s := &AdaptiveBudgets{node: node, shares: shares, record: record, throttled: map[string]Throttling{}}
	node.Attach(ledger.TagAdapt, s.appendPart)
	return s
}

// replace scales the new budgets down by the current adapt factors, and only then calls install to
// put them in force. In the opposite order, a configuration change would briefly send the full
// limit to an overloaded origin.
func (s *AdaptiveBudgets) replace(now int64, rec *epoch.Record, budgets []*share.Budget, install func()) {
	before := s.budgets
	s.budgets = nil
	for _, b := range budgets {
		if !b.Adapt.On() {
			continue
		}
		same := func(o *adaptiveBudget) bool {
			return !o.canaryOnly && o.budget.Name == b.Name && o.budget.Doc.Unit == b.Doc.Unit
		}
		if at := slices.IndexFunc(before, same); at >= 0 {
			o := before[at]
			s.budgets = append(s.budgets, o)
			before = slices.Delete(before, at, at+1)
			set := o.settings()
			o.budget = b
			set.Written = int64(b.Doc.Spec.Budget)
			set.Min = b.Adapt.MinPPM
			s.enforce(o, o.follower.State(now, set))
		} else {
			o := s.newBudget(now, b)
			s.budgets, o.canaryOnly = append(s.budgets, o), rec.Canary != "" && s.OffUnder(rec.Epoch.Parent, b)
		}
	}
	for _, o := range before {
		o.budget.Limiter.Origin().Observe(nil)
	}
	install()
	for _, o := range s.budgets {
		o.budget.Limiter.Origin().Observe(o.observer)
	}
	clear(s.throttled)
	s.nextThrottleCheck = 0
}

// OffUnder reports whether the config epoch id is cached here and has adapt turned off for the
// budget b.
func (s *AdaptiveBudgets) OffUnder(id ledger.EpochID, b *share.Budget) bool {
	r := s.record(id)
	return r != nil && slices.ContainsFunc(r.Doc.Budgets, func(x epoch.Budget) bool { return x.Name == b.Name }) &&
		!s.node.File.SizeOf(r.Doc, b.Doc).Adapt.On()
}

func (s *AdaptiveBudgets) newBudget(now int64, b *share.Budget) *adaptiveBudget {
	o := &adaptiveBudget{
		budget: b, id: uint32(xxhash.Sum64String(b.Name + "\x00" + b.Doc.Unit)),
		observer: adapt.NewObserver(b.Doc.Noun() == "tokens"), state: adapt.State{Factor: adapt.One},
	}
	incarnation := xxhash.Sum64String(fmt.Sprint(s.node.Name, s.node.Ledger.Incarnation(), now))
	o.follower = adapt.NewFollower(now, incarnation, o.observer)
	return o
}

// tick updates the factor of each adaptive budget. It must be called before [share.Planner.Settle].
func (s *AdaptiveBudgets) tick(now int64) {
	for _, o := range s.budgets {
		o.budget.Limiter.Origin().Tally(now)
		o.observer.SetBusiestClass(o.busiestClass())
		s.enforce(o, o.follower.Tick(now, o.settings()))
	}
	if now >= s.nextThrottleCheck {
		s.nextThrottleCheck = now + throttleCheckInterval
		s.checkThrottling(now)
	}
}

// settings returns the settings for the estimator of the origin's capacity. Settings.Limit counts
// only the live nodes' parts of the budget (their ceilings), because the estimator sees only the
// requests of live nodes.
func (o *adaptiveBudget) settings() adapt.Settings {
	b := o.budget
	var live allocator.Rate
	for _, ceiling := range b.View.Ceilings {
		live = min(live+ceiling, b.Doc.Spec.Budget)
	}
	if live == 0 { // a factor of a zero limit would be meaningless
		live = b.Doc.Spec.Budget
	}
	return adapt.Settings{Limit: int64(live), Written: int64(b.Doc.Spec.Budget), Min: b.Adapt.MinPPM, Latency: b.Adapt.Latency}
}

// busiestClass returns the class with the most demand in the cluster. On a tie, the higher class wins.
func (o *adaptiveBudget) busiestClass() (busiest int) {
	demands, nodes := o.budget.View.Demand, len(o.budget.Total)
	var most allocator.Rate
	for k := 0; nodes > 0 && (k+1)*nodes <= len(demands); k++ {
		var sum allocator.Rate
		for _, demand := range demands[k*nodes : (k+1)*nodes] {
			sum += min(demand, math.MaxInt64-sum)
		}
		if sum > most {
			busiest, most = k, sum
		}
	}
	return busiest
}

func (s *AdaptiveBudgets) enforce(o *adaptiveBudget, state adapt.State) {
	o.state = state
	o.budget.SetFactor(max(state.Factor, o.budget.Adapt.MinPPM), state.Until)
	o.budget.RestoreTokens(o.follower.SeparateQuotas())
}

// busy reports whether any budget has measurements of its origin that must be gossiped to all peers
// at every tick.
func (s *AdaptiveBudgets) busy() bool {
	return slices.ContainsFunc(s.budgets, (*adaptiveBudget).busy)
}

func (o *adaptiveBudget) busy() bool { return !o.canaryOnly && o.follower.Busy() }

// State returns the factor that the node enforces for a budget with adapt, and the reason for it.
// Its timestamps are on the lease clock. ok is false for a budget without adapt.
func (s *AdaptiveBudgets) State(b *share.Budget) (state adapt.State, ok bool) {
	for _, o := range s.budgets {
		if o.budget.Name == b.Name {
			return o.state, true
		}
	}
	return adapt.State{Factor: adapt.One}, false
}

// Throttling describes an origin that rejects requests which this node admitted under a budget
// without adapt.
type Throttling struct {
	Fraction int64 // throttled fraction of the admitted units, in millionths
	Since    int64 // when throttling began, on the lease clock
}

// Throttling reports whether the origin of a budget without adapt has recently throttled requests.
func (s *AdaptiveBudgets) Throttling(b *share.Budget) (t Throttling, ok bool) {
	t, ok = s.throttled[b.Name]
	return t, ok
}

func (s *AdaptiveBudgets) checkThrottling(now int64) {
	clear(s.throttled)
	for _, b := range s.shares.Budgets() {
		if b.Adapt.On() {
			continue
		}
		b.Limiter.Origin().NoteLimit(int64(b.Doc.Spec.Budget))
		if fraction, since := b.Limiter.Origin().Alarm(now); fraction > 0 {
			s.throttled[b.Name] = Throttling{fraction, since}
		}
	}
}
