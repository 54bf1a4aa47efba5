// Package share leads each budget from demand to the limit that the node enforces:
//
//	Sample   limiter's counters -> demand -> ledger   (share.go)
//	Settle   ledger's view -> targets -> loans        (target.go)
//	Install  base and loans -> limiter's schedule     (install.go)
//
// A new epoch replaces the budgets (replace.go). There are two hooks: [Source] for
// the comparison builds and [Quotas] for Envoy.
package share

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Set is the budgets of one node.
type Set struct {
	node    *local.Node
	coarse  bool // the limiters' clock
	source  Source
	quotas  Quotas
	budgets []*Budget
	// SendMessage carries a note of package joint to a peer. Set it before the first Sample.
	SendMessage func(to string, note []byte)

	allStale    bool
	stale       []bool // by budget
	aged        bool   // all schedules are due, though nothing is known to have changed
	agedAt      int64  // when a tick last found them so
	wasQuiet    bool   // at the last tick
	live        []bool // by roster position, as of the last Settle; Explain renews views too
	viewChanges uint64
	second      []allocator.Rate // scratch of secondDemand
	before      []allocator.Rate // scratch of shareSpare
	ceilings    []allocator.Rate // scratch of entitled
}

// Budget is one budget's working state. The goroutine that owns the core may read
// the exported fields; any goroutine may use Limiter and Plane.
type Budget struct {
	Name    string
	Index   int // in the epoch's order
	Doc     *epoch.Budget
	Adapt   epoch.Adapt
	Limiter *enforce.Limiter
	Plane   *Plane

	demand.Meter

	Divisions []*Division // by class, nil unless that is fair; empty if none is

	Alloc        *allocator.Allocator
	View         ledger.View      // as of the last Settle or Explain
	Target       []allocator.Rate // class-major, by roster position
	Total        []allocator.Rate // node totals of Target
	previousView ledger.View      // the view before
	due          bool             // View has changed since Target was computed
	satisfied    bool             // no target is above its ceiling
	reach        []allocator.Rate // for Leeway; replaced, never modified
	shed         shed
	turn         turn
	shared       sharedState
	peerQueue    queue // scratch of takeTurns

	Credits []allocator.Rate // by class, as given to Alloc

	// Returning are the roster positions with demand that lack their base and wait for votes.
	Returning []int
	// InTurn is the roster position that Target gives the whole of a scarce budget, or -1.
	InTurn int

	shape         enforce.LimiterConfig
	written       enforce.Written
	firstTried    bool  // see triesFirstLimit
	oldClassIndex []int // each class's index in the old limiter, while that awaits its successor
	steps         []ledger.Step
	plan, applied []enforce.Step
	leeway        enforce.Leeway   // in force
	static, zero  []allocator.Rate // the fallback share by class, and the empty demand that it is split for
}

// New returns a set without budgets. Draft and Replace fill it.
func New(node *local.Node, coarseClock bool, source Source, quotas Quotas) *Set {
	return &Set{node: node, coarse: coarseClock, source: source, quotas: quotas}
}

// Budgets returns the budgets in the epoch's order.
func (s *Set) Budgets() []*Budget { return s.budgets }

// Named returns the budget with that name, or nil.
func Named(budgets []*Budget, name string) *Budget {
	for _, b := range budgets {
		if b.Name == name {
			return b
		}
	}
	return nil
}

// Sampled is what the meters showed.
type Sampled struct {
	Busy    bool // there is demand
	Changed bool // the next row will differ
	Jumped  bool // it will differ enough to be sent at once
}

// Sample reads the meters and gives the demand to the ledger.
func (s *Set) Sample(now int64, leaving, starved bool) (r Sampled) {
	pos := s.node.Pos
	for _, b := range s.budgets {
		r.Busy = s.stepShared(now, b) || r.Busy
		b.Starved = starved
		jumped, busy := b.Read(now, b.Limiter, b.View.Pressures, pos >= 0 && b.Total[pos] < b.View.Ceilings[pos])
		if b.Idle() {
			continue
		}
		r.Jumped, r.Busy = r.Jumped || jumped && !leaving, r.Busy || busy
		if b.Claim(now, b.Alloc, pos, leaving) {
			r.Changed = true
			s.Mark(b.Index)
		}
		s.report(b)
	}
	if s.takeTurns(now, leaving) {
		r.Changed, r.Jumped = true, true
	}
	return r
}

func (s *Set) report(b *Budget) {
	s.node.Ledger.SetDemand(b.Index, b.Demand)
	s.node.Ledger.SetPressure(b.Pressure)
}
