package keyadmin

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// A reset switches a key to fresh count IDs, and ending the reset switches the key back. So a reset
// may end only while both sets of counts are empty. Otherwise, ending it would discard the key's
// usage since the reset, or revive its usage from before. For a key that is never idle, the reset
// record is kept indefinitely.

const (
	// walkStep is the number of records scanned each second. A full scan takes at most five
	// minutes.
	walkStep = 1000
	// minResetAge is the minimum lifetime of a reset, regardless of the key's windows. It is far
	// longer than a reset takes to reach all nodes.
	minResetAge = time.Minute
	// secretDelay is how long an override may have an unknown hash secret before it is reported as
	// ineffective. It is longer than a joining node takes to send its secrets.
	secretDelay = 500 * time.Millisecond
)

func (mgr *Manager) endResetsLoop(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	unknownSince := map[uint32]time.Time{} // when each scope with an unknown hash secret was first seen
	void := voidOverrides{gaps: mgr.deps.Gaps, seen: map[string]bool{}}
	for from := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		limits := mgr.deps.Limits()
		if limits == nil || !mgr.deps.Settled() {
			continue
		}
		var step []*overrides.Record
		step, from = mgr.walk(from)
		for _, r := range step {
			e := entryOf(limits, r.Limit)
			why := voidReason(e, r)
			if why == voidSecret && unknownSince[r.Scope].IsZero() {
				unknownSince[r.Scope] = time.Now()
			}
			hasNoEffect := e != nil && why != "" && r.Kind == overrides.Limits
			// An override from a node that has just joined may arrive before its secret.
			awaitsSecret := hasNoEffect && why == voidSecret && time.Since(unknownSince[r.Scope]) < secretDelay
			if hasNoEffect && !awaitsSecret {
				void.found(r.Limit, why)
			}
			if r.Kind == overrides.Reset && ctx.Err() == nil && canEndReset(ctx, limits, e, r) {
				logReset(limits, e, r)
				mgr.withLock(func() { mgr.node.Retire(mgr.now(), r) })
			}
		}
		if from == 0 {
			void.endWalk()
		}
	}
}

// walk scans up to walkStep records, starting at the key from. It returns those in force, and the
// key at which to continue, which is 0 at the end.
func (mgr *Manager) walk(from uint64) (step []*overrides.Record, next uint64) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	seen := 0
	for r := range mgr.set.From(from) {
		if seen++; seen > walkStep {
			return step, r.Key
		}
		if mgr.set.Get(r.Key, r.Kind) != nil {
			step = append(step, r)
		}
	}
	return step, 0
}

// canEndReset reports whether this node should end a reset. e is nil if the reset's limit has been
// removed.
func canEndReset(ctx context.Context, limits *keylimit.Limits, e *keylimit.Entry, r *overrides.Record) bool {
	age := time.Since(time.UnixMilli(r.Stamp))
	var mayDecide bool
	limits.With(func(core *replication.Core, _ int64) {
		mayDecide = age >= minResetAge && core.IsSoleOwner(table.First(table.SlotOf(r.Key)))
	})
	if !mayDecide {
		return false
	}
	switch {
	case e != nil && e.HasFormerCounts(): // ending the reset could revive the key's counts under former hash secrets
		return false
	case e != nil && e.HasFormerScope(r.Scope):
		return true
	case e == nil || e.Scope() != r.Scope || e.Stated:
		return age >= overrides.Retention // the limit may be added again, or be stated with other periods
	}
	key := keylimit.Key{ID: r.Key}
	charges := append(e.PossibleCharges(key, 0), e.PossibleCharges(key, r.Number())...)
	// Wait until the key's longest window has ended. Until then, a restarting node may load from
	// its disk a count that predates the reset.
	if slices.ContainsFunc(charges, func(c keylimit.Charge) bool { return age < max(c.Rule.Period, c.Rule.WindowLeft) }) {
		return false
	}
	// A ban belongs to a reset like a count. Ending the reset must neither revive the ban that it
	// ended, nor end a later one.
	if age < e.Ban || hasSlotOrBan(ctx, limits, e, key) {
		return false
	}
	//mutant:reset-ends-empty set true
	return limits.Inspect(ctx, charges) && !slices.ContainsFunc(charges, func(c keylimit.Charge) bool { return c.Remaining < c.Rule.Capacity() })
}
