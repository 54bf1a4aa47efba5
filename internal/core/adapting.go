package core

import (
	"fmt"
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

// This part makes the budgets with adapt follow their origins. Each tick, for each of them:
//
//	the doors' answers and the peers' reports -> package adapt -> a factor -> [share.Set.Adapt]
//
// The factor only lowers a share, so the bound does not depend on any of this. What is known of
// an origin goes by the budget's name, and so outlasts epochs. A node that starts learns it from
// its peers' rows (part.go).

// throttleCheckInterval is how often the budgets without adapt are looked at.
const throttleCheckInterval = int64(time.Second)

// AdaptiveBudgets is the origins of a node's budgets.
type AdaptiveBudgets struct {
	node    *local.Node
	shares  *share.Set
	record  func(ledger.EpochID) *epoch.Record // nil if the epoch is not known
	budgets []*adaptiveBudget

	next              int // the origin that the next row begins with
	nextThrottleCheck int64
	throttled         map[string]Throttling // by budget
}

// adaptiveBudget is that of one budget with adapt.
type adaptiveBudget struct {
	budget   *share.Budget
	id       uint32 // names the budget in rows
	observer *adapt.Observer
	follower *adapt.Follower
	state    adapt.State
	// canaryOnly says that only this node, as a canary, has adapt. It gives way for all the others, so
	// its factor is far too low for a cluster: it tells nobody, and forgets it with the trial.
	canaryOnly bool
}

// newAdaptiveBudgets returns a set without budgets.
func newAdaptiveBudgets(node *local.Node, shares *share.Set, record func(ledger.EpochID) *epoch.Record) *AdaptiveBudgets {
	s := &AdaptiveBudgets{node: node, shares: shares, record: record, throttled: map[string]Throttling{}}
	node.Attach(ledger.TagAdapt, s.appendPart)
	return s
}

// replace puts drafted budgets in force by calling install. They have their factors before that,
// so that no epoch lets the whole limit through for a moment.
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
			s.budgets, before = append(s.budgets, o), slices.Delete(before, at, at+1)
			set := o.settings()
			o.budget, set.Written, set.Min = b, int64(b.Doc.Spec.Budget), b.Adapt.MinPPM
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

// OffUnder reports whether an epoch is known to have a budget without adapt.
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

// tick follows the origins. It must precede [share.Set.Settle].
func (s *AdaptiveBudgets) tick(now int64) {
	for _, o := range s.budgets {
		o.budget.Limiter.Origin().Tally(now)
		s.enforce(o, o.follower.Tick(now, o.settings()))
	}
	if now >= s.nextThrottleCheck {
		s.nextThrottleCheck = now + throttleCheckInterval
		s.checkThrottling(now)
	}
}

// settings counts only the ceilings of the nodes that this one hears, because only their requests
// are in the sums.
func (o *adaptiveBudget) settings() adapt.Settings {
	b := o.budget
	var live allocator.Rate
	for _, ceiling := range b.View.Ceilings {
		live = min(live+ceiling, b.Doc.Spec.Budget)
	}
	if live == 0 { // no rate could be a part of that
		live = b.Doc.Spec.Budget
	}
	return adapt.Settings{Limit: int64(live), Written: int64(b.Doc.Spec.Budget), Min: b.Adapt.MinPPM, Latency: b.Adapt.Latency}
}

func (s *AdaptiveBudgets) enforce(o *adaptiveBudget, state adapt.State) {
	o.state = state
	s.shares.Adapt(o.budget, max(state.Factor, o.budget.Adapt.MinPPM), state.Until)
}

// busy reports whether all peers need a row every tick.
func (s *AdaptiveBudgets) busy() bool {
	return slices.ContainsFunc(s.budgets, (*adaptiveBudget).busy)
}

func (o *adaptiveBudget) busy() bool { return !o.canaryOnly && o.follower.Busy() }

// State returns what the node enforces of a budget with adapt, and why. Its instants are of the
// lease clock. ok is false for any other budget.
func (s *AdaptiveBudgets) State(b *share.Budget) (state adapt.State, ok bool) {
	for _, o := range s.budgets {
		if o.budget.Name == b.Name {
			return o.state, true
		}
	}
	return adapt.State{Factor: adapt.One}, false
}

// Throttling says that an origin refuses what this node admits of a budget without adapt.
type Throttling struct {
	Fraction int64 // of the admitted units, in millionths
	Since    int64 // on the lease clock
}

// Throttling reports whether a budget without adapt has lately been throttled by its origin.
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
		if fraction, since := b.Limiter.Origin().Alarm(now); fraction > 0 {
			s.throttled[b.Name] = Throttling{fraction, since}
		}
	}
}
