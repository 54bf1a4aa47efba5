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

// inspectTimeout is how long Inspect waits for the keys' owner nodes. It must be shorter than the
// replication core's timeout, after which the core returns a local estimate that Inspect would
// mistake for an owner's response.
const inspectTimeout = 1500 * time.Millisecond

// Inspect sets each charge's verdict to the key's current state at its owner, without consuming
// tokens. It reports whether all owners responded. A charge without a response gets a Remaining of
// -1.
func (c *Counter) Inspect(ctx context.Context, charges []Charge) (all bool) {
	if hasFormerCounts(charges) {
		return c.inspectWithFormer(ctx, charges)
	}
	if hasDirect(charges) {
		return c.inspectDirect(ctx, charges)
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	waiters, done := make([]replication.Waiter, len(charges)), make(chan struct{}, len(charges))
	expired := false // guarded by the counter's lock, like the charges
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
			if v, isOwner := core.Inspect(now, &ch.Request); isOwner {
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
			core.Timeout(now, charges[i].ID, &waiters[i])
		}
	})
	return !slices.ContainsFunc(charges, func(ch Charge) bool { return ch.Remaining < 0 })
}

// Source identifies the setting that determines a key's amounts.
type Source string

// The sources, in order of precedence.
const (
	FromOverride Source = "override"
	FromKeys     Source = "keys"
	FromFile     Source = "keys_file"
	FromPlan     Source = "plan"
	FromDefault  Source = "default"
)

// Source returns which setting supplies the amounts that AllowedFor returns for the key.
func (e *Entry) Source(key Key, plan string) Source {
	switch allowed, _ := e.AllowedFor(key, plan); allowed {
	case &e.Default:
		return FromDefault
	case e.keys[key.ID]:
		return FromKeys
	case key.listed:
		return FromFile
	case e.plans[e.PlanNamed(plan)]:
		return FromPlan
	}
	return FromOverride
}

// PossibleCharges returns a zero-cost charge for every count that the key may have under any plan.
// reset is the key's [Override.Reset] value, or 0.
func (e *Entry) PossibleCharges(key Key, reset uint64) (charges []Charge) {
	present, _ := e.AllowedFor(key, "")
	seen := map[uint64]bool{}
	for _, allowed := range append([]*policy.Allowed{present, e.keys[key.ID], key.listed, &e.Default}, slices.Collect(maps.Values(e.plans))...) {
		if allowed == nil {
			continue
		}
		amounts := e.appendCharges(nil, key, allowed, reset, 0)
		e.addFormerCounts(amounts, key, allowed, reset)
		for _, ch := range amounts {
			if !seen[ch.ID] {
				seen[ch.ID] = true
				charges = append(charges, ch)
			}
		}
	}
	return charges
}

// Scope is a digest of the limit's name and the current hash secret. A key hash is meaningful only
// within the scope in which it was computed.
func (e *Entry) Scope() uint32 { return e.scope() }
