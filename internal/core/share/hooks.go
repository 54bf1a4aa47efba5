package share

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/bucket"
)

// Source decides the rate that a node may enforce (its share). It is [Loans], except in the builds
// that compare Subak with simpler protocols.
type Source interface {
	// View returns the view that targets are computed from.
	View(b *Budget) *ledger.View
	// Trade lends, recalls and releases capacity to move towards the targets in b.Total. It returns
	// the total rate by which the node's next gossip row will differ from the last.
	Trade(now int64, b *Budget) allocator.Rate
	// Allowed appends to dst[:0] the rates that the node may enforce from now on.
	Allowed(now int64, b *Budget, dst []ledger.Step) []ledger.Step
}

// Quotas protects the part of a node's share that is delegated to proxies. quota.go in package core
// implements it.
type Quotas interface {
	// Floor returns the lowest target rate that still covers the proxies' quotas; the node must not
	// lend or release capacity below it. Floor also pins the limiter, so no quota grows until the
	// next schedule is installed.
	Floor(now int64, b *Budget) allocator.Rate
	// Extend adds to the rate schedule in steps the quotas that proxies still hold from before this
	// node restarted.
	Extend(now int64, b *Budget, steps []ledger.Step) []ledger.Step
	// Entitle sets, in each step of a limiter's schedule, how much of the rate may be delegated to
	// proxies as quotas.
	Entitle(now int64, b *Budget, plan []bucket.Step)
	// Replace is called with the new budgets of an epoch, before any limiter is lowered.
	Replace(now int64, old, budgets []*Budget)
}

// Loans is the [Source] of the product: a node's share is its base, minus what it has lent, plus
// what it has borrowed.
type Loans struct{ Ledger *ledger.Ledger }

// View implements [Source].
func (Loans) View(b *Budget) *ledger.View { return &b.View }

// Trade implements [Source].
func (l Loans) Trade(now int64, b *Budget) allocator.Rate {
	moved, _ := l.Ledger.Settle(now, b.Index, b.Total)
	return moved
}

// Allowed implements [Source].
func (l Loans) Allowed(now int64, b *Budget, dst []ledger.Step) []ledger.Step {
	return l.Ledger.Steps(now, b.Index, dst)
}
