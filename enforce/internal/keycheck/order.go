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
func (h *Check) Enqueue(lane queue.LaneKey) (place *Place, dequeue func()) {
	var wants []replication.Want
	for i := 0; h != nil && i < len(h.items); i++ {
		it := &h.items[i]
		if id := h.waitlistOf(it); id != 0 {
			wants = append(wants, replication.Want{ID: id, Cost: it.cost.Units, Strict: it.Strict})
		}
	}
	if len(wants) == 0 {
		return nil, func() {}
	}
	counter := h.Counter // h is closed before dequeue is called
	counter.With(func(core *replication.Core, now int64) {
		place = core.Enqueue(now, maphash.Comparable(laneSeed, lane), wants, h.refusedBy())
	})
	return place, func() {
		counter.With(func(core *replication.Core, _ int64) { core.Dequeue(place) })
	}
}

// waitlistOf returns the ID of the waitlist for an item's key and class, or 0 if it needs none.
func (h *Check) waitlistOf(it *item) uint64 {
	if it.Shadow || it.chargeSpan.from == it.chargeSpan.to {
		return 0
	}
	return h.charges[it.chargeSpan.from].ID ^ uint64(it.class)<<1
}

// listedCharges visits the index of each charge that has a waitlist, and that waitlist's ID.
func (h *Check) listedCharges(visit func(int, uint64) bool) {
	for i := range h.items {
		it := &h.items[i]
		id := h.waitlistOf(it)
		for k := it.chargeSpan.from; id != 0 && k < it.chargeSpan.to; k++ {
			if !visit(k, id) {
				return
			}
		}
	}
}

// refusedBy returns the waitlist of the key that has refused the request for longest, or 0. A key whose
// count is unreachable gives 0 too, since this node could not use what others leave.
func (h *Check) refusedBy() (waitlist uint64) {
	var longest time.Duration
	for k, id := range h.listedCharges {
		switch c := &h.charges[k]; {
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
func (h *Check) recordAttempt(admitted bool) {
	if h.attempt.Place == nil {
		return
	}
	h.Counter.With(func(core *replication.Core, now int64) {
		for i := range h.charges {
			core.KeepLeasing(now, h.charges[i].ID)
		}
		if admitted {
			core.Admitted(now, h.attempt.Place, verdictsOf(h.charges))
		} else {
			core.Refused(now, h.attempt.Place, h.refusedBy())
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
func (h *Check) keepsOrder() bool { return h.attempt.Ordered || h.attempt.ForClass && h.inClass }

// yields reports whether the request must leave its keys' units to others. If so, it sets the verdicts.
func (h *Check) yields(ctx context.Context) (yields bool) {
	if !h.mayHaveWaitlist() || h.isKnownToHaveRoom() {
		return false
	}
	states := h.readCounts(ctx)
	h.Counter.With(func(core *replication.Core, now int64) {
		for i := range h.charges {
			h.charges[i].Verdict = replication.Unknown()
		}
		for k, id := range h.listedCharges {
			if c := &h.charges[k]; !h.hasRoom(core, now, id, c, &states[k]) {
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
func (h *Check) mayHaveWaitlist() bool {
	for _, id := range h.listedCharges {
		if h.PeersMayWait(id) {
			return true
		}
	}
	return false
}

// isKnownToHaveRoom saves the round trip of readCounts if no request is older, or the lane's previous
// request has just left enough units.
func (h *Check) isKnownToHaveRoom() bool {
	known := true
	h.Counter.With(func(core *replication.Core, now int64) {
		states := core.JustAdmitted(now, h.attempt.Place)
		for k, id := range h.listedCharges {
			state := replication.Verdict{Reset: math.MaxInt64} // the worst case: no units, and time for every peer
			if len(states) == len(h.charges) {
				state = states[k]
			}
			known = known && h.hasRoom(core, now, id, &h.charges[k], &state)
		}
	})
	return known
}

// readCounts returns the state of each charge's count at its owner.
func (h *Check) readCounts(ctx context.Context) []replication.Verdict {
	charges := slices.Clone(h.charges)
	if len(charges) > 1 || !charges[0].InClass() {
		h.Counter.Inspect(ctx, charges)
	}
	for i := range charges {
		if charges[i].InClass() { // Inspect includes the units of other classes
			charges[i].Cost = 0
			h.DecideClasses(ctx, charges[i:i+1])
		}
	}
	return verdictsOf(charges)
}

// hasRoom reports whether a count in the given state has units for a charge beside those of all older requests.
func (h *Check) hasRoom(core *replication.Core, now int64, waitlist uint64, c *keylimit.Charge, state *replication.Verdict) bool {
	if state.Remaining < 0 || c.Cost == 0 || c.Cost > c.Rule.Capacity() {
		return true
	}
	calls, units := core.Ahead(now, waitlist, h.attempt.Place, horizonOf(c, state))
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
