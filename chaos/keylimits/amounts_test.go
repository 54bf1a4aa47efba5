package keylimits

import (
	"testing"
)

// A node whose cut has just healed reaches neither the owner nor the replica yet, but a third node of their side.
func TestANodeWithoutTheCountPassesACommandOnToTheOwner(t *testing.T) {
	t.Parallel()
	r := newAmountsRun(120)
	r.run()
	if list := r.violations(); r.event != healingInFlood || len(list) > 0 {
		t.Errorf("%v: %v", r, list)
	}
}

// A new owner gets a command that needs inherited leases while another request of the key waits for a closure.
func TestACommandBehindAClosureRecallsInheritedLeases(t *testing.T) {
	t.Parallel()
	r := newAmountsRun(5158)
	r.run()
	if list := r.violations(); len(list) > 0 {
		t.Errorf("%v: %v", r, list)
	}
}

func TestNoDistanceOrCutLetsAKeyExceedItsAmount(t *testing.T) {
	t.Parallel()
	type tally struct{ keys, exceeded, percent int64 }
	byEvent, failed := map[string]tally{}, 0
	for seed := *first; seed < *first+(*seeds+1)/2; seed++ {
		r := newAmountsRun(seed)
		r.run()
		sum := byEvent[r.event]
		for _, k := range r.flooded {
			sum.keys++
			sum.exceeded += min(1, k.excess())
			sum.percent += 100 * min(k.units(), k.Rule.Limit) / k.Rule.Limit
		}
		byEvent[r.event] = sum
		if list := r.violations(); len(list) > 0 && failed < 25 {
			failed++
			t.Errorf(`checker "limit" objects at a peak of 0 ppm: seed %d, %v: %s (and %d more)`, seed, r, list[0], len(list)-1)
		}
	}
	for event, sum := range byEvent {
		t.Logf("%s: %d of %d keys exceeded their amount, and a key got %d %% of it on average", event, sum.exceeded, sum.keys, sum.percent/sum.keys)
	}
}
