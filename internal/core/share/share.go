// Package share computes the rate that a node enforces for each budget: its share. It connects
// package demand (measurement), package allocator (targets), package ledger (loans between nodes)
// and package enforce (limiters). Package core calls three steps in order:
//
//	Sampler.Sample     limiter's counters -> demand -> ledger   (sample.go)
//	Planner.Settle     ledger's view -> targets -> loans        (target.go)
//	Installer.Install  base and loans -> limiter's schedule     (install.go)
//
// A [Budget] holds the state of one budget. The [Set] lists the budgets, and tracks which of them
// the steps can skip because they are unchanged (set.go) or unused (sleep.go). The other types each
// have one job for all budgets:
//
//	Builder   rebuilds the budgets for a new config epoch             (replace.go)
//	Turns     queues the nodes for very low limits                    (turns.go)
//	Sizing    decides whether buckets stay when their rate is lent    (sizing.go)
//	Exchange  sizes the buckets and exchanges their tokens            (shared_bucket.go, burst_bucket.go, stock.go)
//	Traffic   gossips measured traffic, for display                   (traffic.go)
//
// Other files adjust the targets: for tenants (curve.go), for overloaded origins (shed.go), and for
// nodes that return after a takeover (takeover.go). plane.go has the watchdog's fallback. calm.go finds
// out whether any request depends on the loans, and deferred.go saves readings while none does.
//
// There are two hooks: [Source] for the comparison builds, and [Quotas] for Envoy.
//
// Only the goroutine that owns the core may use these types, except where [Budget] says otherwise.
package share

import (
	"github.com/subak-io/subak/internal/core/local"
)

// Components holds the components of one node, which all work on the same Set.
type Components struct {
	Set       *Set
	Sampler   *Sampler
	Planner   *Planner
	Installer *Installer
	Builder   *Builder
	Turns     *Turns
	Sizing    *Sizing
	Exchange  *Exchange
	Traffic   *Traffic
}

// New connects the components of a node that has no budgets yet. [Builder.Draft] and
// [Builder.Replace] add them.
func New(node *local.Node, clock Clock, source Source, quotas Quotas) Components {
	set := &Set{node: node}
	turns := &Turns{node: node, set: set}
	sizing := &Sizing{node: node, set: set}
	exchange := &Exchange{node: node, set: set, sizing: sizing}
	sampler := &Sampler{node: node, set: set, turns: turns, sizing: sizing, exchange: exchange}
	planner := &Planner{node: node, set: set, source: source, quotas: quotas, sizing: sizing, takeover: takeover{node: node}}
	installer := &Installer{node: node, set: set, source: source, quotas: quotas, exchange: exchange}
	builder := &Builder{
		node: node, set: set, quotas: quotas, sizing: sizing, exchange: exchange, planner: planner, installer: installer,
		wakeup: &sampler.Wakeup, clock: clock,
	}
	return Components{
		Set: set, Sampler: sampler, Planner: planner, Installer: installer, Builder: builder,
		Turns: turns, Sizing: sizing, Exchange: exchange, Traffic: &Traffic{node: node, set: set},
	}
}

// Clock has the settings CoarseClock and Now of enforce.LimiterConfig.
type Clock struct {
	Coarse bool
	Now    func() int64
}
