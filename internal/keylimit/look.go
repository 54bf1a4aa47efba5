package keylimit

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// inspectTimeout is how long a look waits for the homes. It is shorter than the core's own patience,
// whose end would pass a guess for an answer.
const inspectTimeout = 1500 * time.Millisecond

// Inspect gives each claim the standing of its key at the home, and takes nothing. It reports
// whether all homes answered. A claim without an answer has a Remaining of -1.
func (c *Counter) Inspect(ctx context.Context, charges []Charge) (all bool) {
	if hasFormerCounts(charges) {
		return c.inspectWithFormer(ctx, charges)
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	waiters, done := make([]replication.Waiter, len(charges)), make(chan struct{}, len(charges))
	expired := false // guarded by the counter's lock, as the claims are
	c.With(func(core *replication.Core, now int64) {
		for i := range charges {
			ch := &charges[i]
			ch.Cost, ch.Verdict = 0, replication.Verdict{Remaining: -1}
			waiters[i].Done = func(v replication.Verdict) {
				if !expired && (v.OK || v.Cause == wire.Spent) {
					ch.Verdict = v
				}
				done <- struct{}{}
			}
			if v, isOwner := core.Look(now, &ch.Request); isOwner {
				waiters[i].Done(v)
			} else {
				core.Wait(now, &ch.Request, &waiters[i])
			}
		}
	})
	for range charges {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	c.With(func(core *replication.Core, now int64) {
		expired = true
		for i := range charges {
			core.Hurry(now, charges[i].ID, &waiters[i])
		}
	})
	return !slices.ContainsFunc(charges, func(ch Charge) bool { return ch.Remaining < 0 })
}

// Source says where a key's limits come from.
type Source string

// The sources, in the order in which they are tried.
const (
	FromOverride Source = "override"
	FromKeys     Source = "keys"
	FromPlan     Source = "plan"
	FromDefault  Source = "default"
)

// Source returns what decides AllowedFor.
func (e *Entry) Source(key Key, plan string) Source {
	switch allowed, _ := e.AllowedFor(key, plan); allowed {
	case &e.Default:
		return FromDefault
	case e.keys[key.ID]:
		return FromKeys
	case e.plans[e.PlanNamed(plan)]:
		return FromPlan
	}
	return FromOverride
}

// PossibleCharges returns a claim for each count that a key may have under a number of a reset,
// whichever plan its requests name.
func (e *Entry) PossibleCharges(key Key, reset uint64) (charges []Charge) {
	present, _ := e.AllowedFor(key, "")
	seen := map[uint64]bool{}
	for _, allowed := range append([]*policy.Allowed{present, e.keys[key.ID], &e.Default}, slices.Collect(maps.Values(e.plans))...) {
		if allowed == nil {
			continue
		}
		for _, ch := range e.appendCharges(nil, key, allowed, reset, 0) {
			if !seen[ch.ID] {
				seen[ch.ID], charges = true, append(charges, ch)
			}
		}
	}
	return charges
}

// Scope identifies the limit's name together with the current secret. Hashes of keys mean nothing in
// another scope.
func (e *Entry) Scope() uint32 { return e.scope() }
