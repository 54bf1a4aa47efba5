package membership_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

// Rules "membership-lease" and "silence-majority".
func TestASideOfAPartitionServesWithHalfOfTheRosterAndRemovesTheOtherWithMore(t *testing.T) {
	for _, x := range []struct{ nodes, side int }{{2, 1}, {3, 1}, {4, 1}, {4, 2}, {5, 2}} {
		t.Run(fmt.Sprint(x), func(t *testing.T) {
			c := started(t, x.nodes)
			c.Run(removeAfter) // so that the leases are renewed ones
			small, large, half := c.Hosts[0], c.Hosts[x.nodes-1], 2*x.side == x.nodes
			c.Isolate(c.Hosts[:x.side]...)
			c.Throughout(removeAfter-2*rowGap-removeAfter/10, "the lease lasts", serves(small))
			if half {
				c.staysUnchanged(removeAfter)
			} else if e := c.nextEpoch(removeAfter); e.dead != x.side || e.at > 2*rowGap+removeAfter/10+time.Second {
				t.Errorf("got %+v, want one epoch soon after the leases have expired", e)
			}
			for h, fenced := range map[*engine.Host]bool{small: !half, large: false} {
				majority := h == large && !half
				if s := statusOf(h); s.Fenced != fenced || (s.Expired == 1) != fenced || s.Majority != majority || serves(h)() == fenced {
					t.Errorf("%s has a share of %d and the status %+v", h.Name, h.Share("b0"), s)
				}
			}
		})
	}
}

func TestANodeCountsOneExpiryUntilItsPeersConfirmItAgain(t *testing.T) {
	c := started(t, 3)
	h, guest := c.Hosts[0], c.Add("guest")
	c.Net.Cut = func(int, int) bool { return true }
	c.Run(3 * removeAfter)
	if s := statusOf(h); !s.Fenced || s.Expired != 1 || h.Core.LeaseEnd() <= h.Reading() {
		t.Errorf("during the outage: %+v", s)
	}
	if s := statusOf(guest); s.Fenced || s.Expired != 0 {
		t.Errorf("a node that is no member: %+v", s)
	}
	c.Heal()
	c.Within(2*simtest.Term, "the node serves again", serves(h))
	c.Run(simtest.Tick)
	if s := statusOf(h); s.Fenced || s.Expired != 1 {
		t.Errorf("after the outage: %+v", s)
	}
}

// Each renewal reprograms all limiters.
func TestALeaseIsExtendedInStepsOfATenth(t *testing.T) {
	const long = 30 * time.Second
	c := started(t, 3, simtest.WithAuto(long))
	h := c.Hosts[0]
	ends := map[int64]bool{}
	c.Throughout(long/3, "most of the lease is left", func() bool {
		ends[h.Core.LeaseEnd()] = true
		left := time.Duration(h.Core.LeaseEnd() - h.Reading())
		return left > long*8/10 && left <= long
	})
	if len(ends) < 3 || len(ends) > 5 {
		t.Errorf("%d expiry times in a third of a lease", len(ends))
	}
}

func TestALeaseFollowsTheSettingAndEndsWithAutomaticMembership(t *testing.T) {
	c := started(t, 3, withList)
	h, late := c.Hosts[0], c.Hosts[2]
	leaseIs := func(what string, least, most time.Duration) {
		t.Helper()
		if left := time.Duration(h.Core.LeaseEnd() - h.Reading()); left < least || left > most {
			t.Errorf("%s: the lease has %v left, want %v to %v", what, left, least, most)
		}
	}
	const forever = 1000 * time.Hour
	leaseIs("with a list", forever, math.MaxInt64)

	c.Isolate(late)
	c.Edit(h, simtest.WithAuto(time.Hour))
	c.Run(2 * time.Second)
	leaseIs("before all members have adopted the change", forever, math.MaxInt64)
	c.Heal()
	c.Settle()
	leaseIs("after the change", time.Hour-simtest.Term, time.Hour)

	c.Edit(h, simtest.WithAuto(removeAfter))
	leaseIs("as soon as it is shortened", removeAfter-simtest.Tick, removeAfter)
	c.Settle()
	c.Apply(h, core.Change{Document: simtest.Edited(h, withList), Revert: true})
	c.Settle()
	leaseIs("with a list again", forever, math.MaxInt64)
}

func TestALongerRemoveAfterDelaysARemovalAsSoonAsItIsPending(t *testing.T) {
	for longer, removes := range map[time.Duration]bool{removeAfter + 3*time.Second: true, 0: false} {
		c := started(t, 3)
		c.Crash(c.Hosts[2])
		c.Edit(c.Hosts[0], simtest.WithAuto(longer))
		c.staysUnchanged(removeAfter - rowGap)
		if removes {
			c.nextEpoch(removeAfter + simtest.Term)
		} else {
			c.staysUnchanged(removeAfter + simtest.Term)
		}
	}
}

func TestAnUnconfirmedStartGetsNoRenewalFromUnconfirmedPeers(t *testing.T) {
	c := started(t, 3)
	c.Hosts[2].Kill()
	for _, h := range c.Hosts[:2] {
		restartEmpty(h)
	}
	h := c.Hosts[0]
	first := h.Core.LeaseEnd()
	c.Throughout(removeAfter-time.Second, "the first lease stays", func() bool { return h.Core.LeaseEnd() == first })
	if h.Core.Majority(h.Reading()) || !statusOf(h).Majority {
		t.Error("nodes without state count as a majority that can keep the cluster running, or do not reach each other")
	}
}

func keepsBase(cfg *core.Config) { cfg.KeepsBase = true }

func TestANodeThatKeepsItsBaseEndsItsIncarnationWhenItReachesItsPeersAgain(t *testing.T) {
	for name, cut := range map[string]func(from, to int) bool{
		"the others have removed it": func(from, to int) bool { return min(from, to) == 0 },
		"all links were cut":         func(int, int) bool { return true },
	} {
		t.Run(name, func(t *testing.T) {
			c := startedWith(t, keepsBase, 3)
			c.allowExcess()
			h := c.Hosts[0]
			incarnation := h.Ledger.Incarnation()
			c.Net.Cut = cut
			c.Throughout(removeAfter+2*simtest.Term, "the incarnation serves", func() bool { return serves(h)() && h.Ledger.Incarnation() == incarnation })
			c.Heal()
			c.Within(simtest.Term, "the incarnation ends", func() bool { return h.Ledger.Incarnation() > incarnation })
			c.becomes(h, 5*simtest.Term, "n00", "n01", "n02")
		})
	}
}

func TestANodeThatKeepsItsBaseStaysTheSameIncarnationWhileItsLeaseIsRenewed(t *testing.T) {
	const long = 40 * time.Second
	c := startedWith(t, keepsBase, 3, simtest.WithAuto(long))
	h := c.Hosts[0]
	incarnation, end := h.Ledger.Incarnation(), h.Core.LeaseEnd()
	// The renewals until now are too small to be passed on to the limiters.
	c.Net.Cut = func(int, int) bool { return true }
	c.Run(time.Duration(end-h.Reading()) + simtest.Tick)
	if h.Core.LeaseEnd() <= h.Reading() {
		t.Error("the renewals do not count")
	}
	c.Heal()
	c.Throughout(simtest.Term, "the incarnation continues", func() bool { return h.Ledger.Incarnation() == incarnation })
}

func TestOnlyAConfirmedMemberOutlivesItsLease(t *testing.T) {
	c := startedWith(t, keepsBase, 3, withRules(1, 3))
	guest, unconfirmed := c.Add("guest"), c.Hosts[0]
	c.Within(2*simtest.Term, "the guest is confirmed", guest.Ledger.Usable)
	c.Net.Cut = func(int, int) bool { return true }
	restart(unconfirmed)
	before := []uint64{guest.Ledger.Incarnation(), unconfirmed.Ledger.Incarnation()}
	c.Run(removeAfter + simtest.Tick)
	if guest.Ledger.Incarnation() == before[0] || unconfirmed.Ledger.Incarnation() == before[1] {
		t.Errorf("one of the incarnations %v continues", before)
	}
}

func TestOnlyReachableMembersWithStateCountTowardsAMajority(t *testing.T) {
	c := started(t, 3, withList)
	h, peer := c.Hosts[0], c.Hosts[1]
	majority := func() bool { return h.Core.Majority(h.Reading()) }
	c.Crash(c.Hosts[2])
	if !majority() {
		t.Error("two of three members are no majority")
	}
	c.Apply(h, core.Change{Document: simtest.Edited(h, simtest.WithLimit(600)), Canary: "n01"})
	c.Throughout(time.Second, "a canary counts", majority)

	restart(h)
	c.Run(time.Second)
	if majority() {
		t.Error("a canary counts, although it cannot confirm this node's start")
	}
	restartEmpty(peer)
	c.Run(time.Second)
	if majority() {
		t.Error("a member without state counts")
	}
}

func TestANodeThatKeepsItsBaseEndsItsIncarnationWithAnyEpochThatMayRemoveIt(t *testing.T) {
	for name, x := range map[string]struct {
		disturb func(*cluster, *engine.Host)
		ends    bool
	}{
		"it adopts an epoch": {func(c *cluster, h *engine.Host) { c.Edit(h, simtest.WithLimit(600)) }, true},
		"a trial at another node": {func(c *cluster, h *engine.Host) {
			c.Apply(h, core.Change{Document: simtest.Edited(h, simtest.WithLimit(600)), Canary: "n01"})
		}, false},
		"its disk fails": {func(_ *cluster, h *engine.Host) { failDisk(h) }, false},
		"it cannot save an epoch": {func(c *cluster, h *engine.Host) {
			failDisk(h)
			c.Net.Cut = func(from, _ int) bool { return from == h.ID }
			c.Edit(c.Hosts[1], simtest.WithLimit(600))
		}, true},
	} {
		c := startedWith(t, keepsBase, 3)
		c.allowExcess()
		h := c.Hosts[0]
		incarnation := h.Ledger.Incarnation()
		c.Net.Cut = func(int, int) bool { return true }
		c.Run(removeAfter + simtest.Tick)
		x.disturb(c, h)
		c.Run(time.Second)
		if (h.Ledger.Incarnation() != incarnation) != x.ends {
			t.Errorf("%s: the incarnation has ended: %v", name, !x.ends)
		}
	}
}

func TestAConfirmedNodeCountsNoMemberThatIsUnreachableOrWithoutState(t *testing.T) {
	for name, disturb := range map[string]func(*engine.Host){"unreachable": (*engine.Host).Kill, "without state": restartEmpty} {
		c := started(t, 3, withList)
		h := c.Hosts[0]
		c.Hosts[2].Kill()
		disturb(c.Hosts[1])
		c.Run(simtest.Term + simtest.Tick)
		if h.Core.Majority(h.Reading()) {
			t.Errorf("a member that is %s counts", name)
		}
	}
}
