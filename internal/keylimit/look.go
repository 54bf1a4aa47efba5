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

// lookTime is how long a look waits for the homes. It is shorter than the core's own patience,
// whose end would pass a guess for an answer.
const lookTime = 1500 * time.Millisecond

// Look gives each claim the standing of its key at the home, and takes nothing. It reports
// whether all homes answered. A claim without an answer has a Remaining of -1.
func (c *Counter) Look(ctx context.Context, claims []Claim) (all bool) {
	if hasFormerCounts(claims) {
		return c.lookWithFormer(ctx, claims)
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	waiters, done := make([]replication.Waiter, len(claims)), make(chan struct{}, len(claims))
	over := false // guarded by the counter's lock, as the claims are
	c.With(func(core *replication.Core, now int64) {
		for i := range claims {
			cl := &claims[i]
			cl.Cost, cl.Verdict = 0, replication.Verdict{Remaining: -1}
			waiters[i].Done = func(v replication.Verdict) {
				if !over && (v.OK || v.Cause == wire.Spent) {
					cl.Verdict = v
				}
				done <- struct{}{}
			}
			if v, home := core.Look(now, &cl.Request); home {
				waiters[i].Done(v)
			} else {
				core.Wait(now, &cl.Request, &waiters[i])
			}
		}
	})
	for range claims {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	c.With(func(core *replication.Core, now int64) {
		over = true
		for i := range claims {
			core.Hurry(now, claims[i].ID, &waiters[i])
		}
	})
	return !slices.ContainsFunc(claims, func(cl Claim) bool { return cl.Remaining < 0 })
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

// PossibleClaims returns a claim for each count that a key may have under a number of a reset,
// whichever plan its requests name.
func (e *Entry) PossibleClaims(key Key, reset uint64) (claims []Claim) {
	present, _ := e.AllowedFor(key, "")
	seen := map[uint64]bool{}
	for _, allowed := range append([]*policy.Allowed{present, e.keys[key.ID], &e.Default}, slices.Collect(maps.Values(e.plans))...) {
		if allowed == nil {
			continue
		}
		for _, cl := range e.appendClaims(nil, key, allowed, reset, 0) {
			if !seen[cl.ID] {
				seen[cl.ID], claims = true, append(claims, cl)
			}
		}
	}
	return claims
}

// Scope identifies the limit's name together with the current secret. Hashes of keys mean nothing in
// another scope.
func (e *Entry) Scope() uint32 { return e.scope() }
