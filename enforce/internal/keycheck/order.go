package keycheck

import (
	"context"
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/queue"
)

// This file orders the requests that wait for one key at different nodes. A request yields if its key
// lacks the units for both it and the older requests at other nodes; see replication/waitlists.go.

// A request that has yielded tries again after 1/yieldDivisor of the time in which its key refills, but
// within maxYield.
const (
	yieldDivisor = 100
	maxYield     = 100 * time.Millisecond
)

// Place is a queued request's position among the requests of all nodes.
type Place = replication.Place

var laneSeed = maphash.MakeSeed() //nolint:gochecknoglobals // never changes

// Enqueue makes a refused request known to the other nodes until dequeue is called. Set the result as
// the Place of each further attempt.
func (w *Waiter) Enqueue(lane queue.LaneKey) (place *Place, dequeue func()) {
	var wants []replication.Want
	for i := 0; w != nil && i < len(w.items); i++ {
		it := &w.items[i]
		if id := w.waitlistOf(it); id != 0 {
			wants = append(wants, replication.Want{ID: id, Cost: it.cost.Units, Strict: it.Strict})
		}
	}
	if len(wants) == 0 {
		return nil, func() {}
	}
	counter := w.Counter // w is closed before dequeue is called
	counter.With(func(core *replication.Core, now int64) {
		place = core.Enqueue(now, maphash.Comparable(laneSeed, lane), wants, w.refusedBy())
	})
	return place, func() {
		counter.With(func(core *replication.Core, _ int64) { core.Dequeue(place) })
	}
}

// waitlistOf returns the ID of the waitlist for an item's key and class, or 0 if it needs none.
func (w *Waiter) waitlistOf(it *item) uint64 {
	if it.Shadow || it.chargeSpan.from == it.chargeSpan.to {
		return 0
	}
	return w.charges[it.chargeSpan.from].ID ^ uint64(it.class)<<1
}

// listedCharges visits the index of each charge that has a waitlist, and that waitlist's ID.
func (w *Waiter) listedCharges(visit func(int, uint64) bool) {
	for i := range w.items {
		it := &w.items[i]
		id := w.waitlistOf(it)
		for k := it.chargeSpan.from; id != 0 && k < it.chargeSpan.to; k++ {
			if !visit(k, id) {
				return
			}
		}
	}
}

// refusedBy returns the waitlist of the key that has refused the request for longest, or 0. A key whose
// count is unreachable gives 0 too, since this node could not use what others leave.
func (w *Waiter) refusedBy() (waitlist uint64) {
	var longest time.Duration
	for k, id := range w.listedCharges {
		switch c := &w.charges[k]; {
		case c.OK:
		case c.Cause != wire.Spent && c.Cause != wire.Held:
			return 0
		case c.Retry >= longest:
			waitlist, longest = id, c.Retry
		}
	}
	return waitlist
}

// recordAttempt reports the outcome of a queued request's attempt.
func (w *Waiter) recordAttempt(admitted bool) {
	if w.attempt.Place == nil {
		return
	}
	w.Counter.With(func(core *replication.Core, now int64) {
		for i := range w.charges {
			core.KeepLeasing(now, w.charges[i].ID)
		}
		if admitted {
			core.Admitted(now, w.attempt.Place, verdictsOf(w.charges))
		} else {
			core.Refused(now, w.attempt.Place, w.refusedBy())
		}
	})
}

func verdictsOf(charges []keylimit.Charge) []replication.Verdict {
	verdicts := make([]replication.Verdict, len(charges))
	for i := range charges {
		verdicts[i] = charges[i].Verdict
	}
	return verdicts
}

// keepsOrder reports whether the attempt must not overtake older requests at other nodes. That includes the first
// attempt of a request that can wait for its class, or a client could take each token before it ever queues.
func (w *Waiter) keepsOrder() bool { return w.attempt.Ordered || w.attempt.ForClass && w.inClass }

// yields reports whether the request must leave its keys' units to others. If so, it sets the verdicts.
func (w *Waiter) yields(ctx context.Context) (yields bool) {
	if !w.mayHaveWaitlist() || w.isKnownToHaveRoom() {
		return false
	}
	states := w.readCounts(ctx)
	w.Counter.With(func(core *replication.Core, now int64) {
		for i := range w.charges {
			w.charges[i].Verdict = replication.Unknown()
		}
		for k, id := range w.listedCharges {
			if c := &w.charges[k]; !w.hasRoom(core, now, id, c, &states[k]) {
				c.Verdict = yieldingVerdict(c, states[k])
				if states[k].OK && c.InClass() { // otherwise readCounts has recorded the refusal
					c.Queues = c.RecordRefusal(core, now)
				}
				yields = true
			}
		}
	})
	return yields
}

// mayHaveWaitlist takes no lock, so that the calls which wait for one key do not slow those of other keys.
func (w *Waiter) mayHaveWaitlist() bool {
	for _, id := range w.listedCharges {
		if w.PeersMayWait(id) {
			return true
		}
	}
	return false
}

// isKnownToHaveRoom saves the round trip of readCounts if no request is older, or the lane's previous
// request has just left enough units.
func (w *Waiter) isKnownToHaveRoom() bool {
	known := true
	w.Counter.With(func(core *replication.Core, now int64) {
		states := core.JustAdmitted(now, w.attempt.Place)
		for k, id := range w.listedCharges {
			state := replication.Verdict{Reset: math.MaxInt64} // the worst case: no units, and time for every peer
			if len(states) == len(w.charges) {
				state = states[k]
			}
			known = known && w.hasRoom(core, now, id, &w.charges[k], &state)
		}
	})
	return known
}

// readCounts returns the state of each charge's count at its owner.
func (w *Waiter) readCounts(ctx context.Context) []replication.Verdict {
	charges := slices.Clone(w.charges)
	if len(charges) > 1 || !charges[0].InClass() {
		w.Counter.Inspect(ctx, charges)
	}
	for i := range charges {
		if charges[i].InClass() { // Inspect includes the units of other classes
			charges[i].Cost = 0
			w.DecideClasses(ctx, charges[i:i+1])
		}
	}
	return verdictsOf(charges)
}

// hasRoom reports whether a count in the given state has units for a charge beside those of all older requests.
func (w *Waiter) hasRoom(core *replication.Core, now int64, waitlist uint64, c *keylimit.Charge, state *replication.Verdict) bool {
	if state.Remaining < 0 || c.Cost == 0 || c.Cost > c.Rule.Capacity() {
		return true
	}
	calls, units := core.Ahead(now, waitlist, w.attempt.Place, horizonOf(c, state))
	if c.IsSlot() {
		units = calls
	}
	return calls == 0 || units+c.Cost <= state.Remaining
}

// horizonOf returns how long a count's units can stay unused without a loss of capacity.
func horizonOf(c *keylimit.Charge, state *replication.Verdict) time.Duration {
	switch {
	case c.IsSlot():
		return holdPollInterval
	case c.Rule.Kind == count.Sliding, c.Rule.Kind != count.Bucket && state.Remaining == c.Rule.Capacity():
		// Any delay is a loss, also for a window that begins with its first call. Accept a small one.
		return c.Rule.Period / 10
	}
	return state.Reset
}

func yieldingVerdict(c *keylimit.Charge, state replication.Verdict) replication.Verdict {
	if !state.OK {
		return state
	}
	fill := c.Rule.Period
	if c.Rule.Kind == count.Bucket {
		fill = c.Rule.RefillTime(c.Rule.Burst)
	}
	state.OK = false
	state.Retry = min(max(fill/yieldDivisor, time.Millisecond), maxYield)
	return state
}
