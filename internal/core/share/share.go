// Package share computes the rate that a node enforces for each budget: its share. It connects
// package demand (measurement), package allocator (targets), package ledger (loans between nodes)
// and package enforce (limiters). Package core calls three steps in order:
//
//	Sample   limiter's counters -> demand -> ledger   (share.go)
//	Settle   ledger's view -> targets -> loans        (target.go)
//	Install  base and loans -> limiter's schedule     (install.go)
//
// Other files adjust the targets: for tenants (curve.go), for overloaded origins (shed.go), for
// nodes that return after a takeover (takeover.go), and for very low limits (turns.go).
// shared_bucket.go and burst_bucket.go size the buckets and exchange their tokens. stale.go skips
// unchanged budgets, and sleep.go unused ones. plane.go has the watchdog's fallback, and replace.go
// rebuilds the budgets for a new config epoch.
//
// There are two hooks: [Source] for the comparison builds, and [Quotas] for Envoy.
package share

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Set holds the budgets of one node.
type Set struct {
	node    *local.Node
	coarse  bool // whether the limiters use the coarse clock
	source  Source
	quotas  Quotas
	budgets []*Budget
	// SendMessage sends a message of package sharedbucket to a peer. Set it before the first
	// Sample.
	SendMessage func(to string, note []byte)

	// Wakeup is triggered by requests that begin to wait for tokens from peers.
	Wakeup sharedbucket.Wakeup
	sizing sizing

	nextTicket int // the budget at which takeTurns begins

	awake    []*Budget            // the budgets that are not sleeping, in the epoch's order
	signals  sharedbucket.Signals // by budget
	sleepers demand.Sleepers
	// NeverSleep keeps all budgets awake. Tests use it to check that sleeping changes no result.
	NeverSleep  bool
	scheduleEnd int64 // ScheduleEnd when all limiters, including the sleeping ones, were last programmed

	allStale bool   // applies to the budgets that are awake
	stale    []bool // by budget
	aged     bool   // all schedules are due for a periodic refresh
	agedAt   int64  // when a tick last triggered a refresh of all budgets
	wasQuiet bool   // the node had no loans at the last tick
	// Which nodes were live at the last Settle, by roster position; a copy, because Explain also
	// refreshes the views.
	live        []bool
	viewChanges uint64
	second      []allocator.Rate // buffer for secondDemand
	before      []allocator.Rate // buffer for shareSpare
	ceilings    []allocator.Rate // buffer for entitled
}

// Budget is one budget's working state. The goroutine that owns the core may read
// the exported fields; any goroutine may use Limiter and Plane.
type Budget struct {
	Name    string
	Index   int // in the epoch's order
	Doc     *epoch.Budget
	Spec    allocator.Spec // Doc.Spec with the mode in force at this node
	Adapt   epoch.Adapt
	Limiter *enforce.Limiter
	Plane   *Plane

	demand.Meter

	Divisions []*Division // by class; nil for a class without fair sharing between tenants, and empty if no class has it

	Alloc        *allocator.Allocator
	View         ledger.View      // as of the last Settle or Explain
	Target       []allocator.Rate // target rate of class k at roster position i, at index k*nodes+i
	Total        []allocator.Rate // sum of Target over all classes, by roster position
	previousView ledger.View      // the previous value of View
	due          bool             // View has changed since Target was computed
	satisfied    bool             // no node's target is above its ceiling, so no loan is needed
	shortage     uint64           // see findShortage
	// reach holds, for each class, the rate that the class could obtain at this node. The limiter
	// gets it as Leeway.Reach, so the slice is replaced and never modified.
	reach     []allocator.Rate
	shed      shed
	turn      turn
	shared    sharedState
	peerQueue queue // buffer for takeTurns

	Credits []allocator.Rate // by class, as given to Alloc

	// Returning lists the roster positions of nodes that have demand but are waiting for takeover
	// votes to get their base back.
	Returning []int
	// InTurn applies to a budget whose limit is so low that the nodes take turns (turns.go). It is
	// the roster position of the node that currently gets the entire rate, or -1.
	InTurn int

	shape         enforce.LimiterConfig
	written       enforce.Written
	firstTried    bool  // see triesFirstLimit
	oldClassIndex []int // each class's index in the old limiter, until that limiter is replaced
	steps         []ledger.Step
	plan, applied []enforce.Step
	leeway        enforce.Leeway   // as last passed to the limiter
	static, zero  []allocator.Rate // the fallback share by class, and an all-zero allocation that is used to split it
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

// Sampled summarizes one reading of all meters.
type Sampled struct {
	Busy    bool // there is demand
	Changed bool // the next row will differ
	Jumped  bool // the next row will differ enough to be sent immediately
}

// The reasons that a Set counts when its gossip row has no space for a budget's ticket or pressure.
const (
	TurnsFull     = "turns-full"
	PressuresFull = "pressures-full"
)

// Sample reads the meters and gives the demand to the ledger.
func (s *Set) Sample(now int64, leaving bool) (r Sampled) {
	pos, pressures := s.node.Pos, 0
	s.sizing.leaving = leaving
	if leaving {
		s.node.Ledger.DeferHandover(s.grantsEnd(now, s.budgets...))
	}
	awake := s.Awake()
	s.sleepers.Skip(now, s.node.Tick) // after Awake, because the woken budgets take this reading themselves
	for _, b := range awake {
		if b.Pace().Kind.HoldsPeriod() {
			r.Busy = s.stepShared(now, b) || r.Busy
		}
		jumped, busy := b.Read(now, b.Limiter, b.View.Pressures, pos >= 0 && b.Total[pos] < b.View.Ceilings[pos])
		if !b.Pace().Kind.HoldsPeriod() {
			r.Busy = s.stepBurst(now, b) || r.Busy
		}
		if b.Idle() {
			s.trySleep(now, b)
			continue
		}
		r.Jumped, r.Busy = r.Jumped || jumped && !leaving, r.Busy || busy
		if b.Claim(now, b.Alloc, pos, leaving) {
			r.Changed = true
			s.Mark(b.Index)
		}
		s.report(b)
		if !b.Pressure.None() {
			pressures++
		}
	}
	s.awake = slices.DeleteFunc(s.awake, (*Budget).Asleep)
	if pressures > ledger.MaxPressures {
		s.node.CountDrop(PressuresFull)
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
