package membership_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

// The tests in this file cover rule "silence-proved".

// proofTakes bounds the time from the expiry of a lease to the removal: the delay until evidence is collected, the
// margin for drift, and a round trip.
const proofTakes = 5 * simtest.Tick

func TestACrashedMemberIsRemovedSoonAfterItsLeaseHasExpired(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		c := started(t, nodes)
		gone := c.Hosts[0]
		gone.Load[0][0] = simtest.Limit * 1000 // so that it sends a row at every tick
		c.Run(2 * time.Second)
		gone.Kill()
		if e := c.nextEpoch(removeAfter + proofTakes); e.at < removeAfter || e.by != "n01" {
			t.Errorf("got %+v, want an epoch of the first running member", e)
		}
		c.Settle()
		c.staysUnchanged(time.Second)
		c.wantSizes(nodes - 1)
	}
}

// withhold collects the packets that a host sends to the given hosts, instead of delivering them.
func withhold(sender *engine.Host, hosts ...*engine.Host) (deliver func()) {
	held := map[*engine.Host][]engine.Packet{}
	for _, h := range hosts {
		h.Intercept = func(p engine.Packet) bool {
			if p.From == sender {
				held[h] = append(held[h], p)
			}
			return p.From == sender
		}
	}
	return func() {
		for _, h := range hosts {
			h.Intercept = nil
			for _, p := range held[h] {
				h.Deliver(p)
			}
		}
	}
}

func TestALateRowRestartsTheWaitOnlyIfNoMemberHadItBefore(t *testing.T) {
	const delay = 2 * time.Second
	for name, x := range map[string]struct {
		late     []int // the members that get the last rows late
		restart  bool  // the rows come from a new incarnation
		restarts bool
	}{
		"the declaring member":   {late: []int{0}},
		"the other member":       {late: []int{1}},
		"both members":           {late: []int{0, 1}, restarts: true},
		"of another incarnation": {late: []int{0, 1}, restart: true, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := started(t, 3)
			gone := c.Hosts[2]
			var late []*engine.Host
			for _, i := range x.late {
				late = append(late, c.Hosts[i])
			}
			deliver := withhold(gone, late...)
			if x.restart {
				restart(gone)
			}
			c.Run(rowGap + simtest.Tick)
			gone.Kill()
			c.Run(delay)
			deliver()
			e := c.nextEpoch(removeAfter + rowGap + proofTakes)
			if restarted := e.at >= removeAfter; restarted != x.restarts || e.by != "n00" {
				t.Errorf("got %+v after the delivery", e)
			}
		})
	}
}

func TestANodeStaysWhileHalfOfTheRosterReceivesItsRows(t *testing.T) {
	c := started(t, 4)
	c.Net.Cut = func(from, to int) bool { return from == 3 && to < 2 }
	c.staysUnchanged(removeAfter + simtest.Term)
	c.Net.Cut = func(from, _ int) bool { return from == 3 }
	if e := c.nextEpoch(removeAfter + rowGap + proofTakes); e.at < removeAfter-rowGap {
		t.Errorf("got %+v, want the wait to count from the last row that any member has received", e)
	}
}

// Its earlier incarnation may have renewed the lease.
func TestTheWaitRestartsWithEachIncarnationOfANeededMember(t *testing.T) {
	for nodes, needed := range map[int]bool{3: true, 5: false} {
		c := started(t, nodes)
		c.Hosts[nodes-1].Kill()
		c.Run(removeAfter / 2)
		restart(c.Hosts[1])
		if e := c.nextEpoch(removeAfter + rowGap + proofTakes); (e.at >= removeAfter) != needed {
			t.Errorf("%d nodes: got %+v after the restart", nodes, e)
		}
	}
}

func TestAMemberThatHasFallenSilentTooProvesNothing(t *testing.T) {
	c := started(t, 3)
	c.Hosts[2].Kill()
	c.Run(removeAfter - rowGap)
	c.Hosts[1].Kill()
	c.staysUnchanged(simtest.Term)
}

func TestAMemberThatWasNeverSeenIsRemoved(t *testing.T) {
	c := simtest.New(t, simtest.Setup(3, simtest.WithAuto(removeAfter)))
	h := c.Hosts[0]
	h.Start(true)
	c.Hosts[1].Start(true)
	if took := c.Within(removeAfter+proofTakes, "the removal", func() bool { return len(h.Core.Epoch().Roster) == 2 }); took < removeAfter {
		t.Errorf("the member is removed after %v", took)
	}
}

func TestAMemberThatCrashesDuringARemovalIsRemovedToo(t *testing.T) {
	c := started(t, 5)
	c.Hosts[4].Kill()
	c.Run(removeAfter - rowGap)
	c.Hosts[3].Kill()
	c.nextEpoch(rowGap + proofTakes)
	if e := c.nextEpoch(removeAfter + proofTakes); e.dead != 2 {
		t.Errorf("got %+v, want both nodes to be declared dead", e)
	}
	c.becomes(c.Hosts[0], 2*simtest.Term, "n00", "n01", "n02")
	c.wantSizes(4, 3)
}

func TestANodeThatSendsButDoesNotReceiveIsRemovedOnceItsLeaseHasExpired(t *testing.T) {
	for _, keeps := range []bool{false, true} {
		c := started(t, 3)
		if keeps {
			c.allowExcess()
			c.Configure = keepsBase
			restart(c.Hosts[2])
			c.Settle()
		}
		c.Net.Cut = func(_, to int) bool { return to == 2 }
		c.staysUnchanged(removeAfter + removeAfter/2)
		c.becomes(c.Hosts[0], 2*removeAfter+simtest.Term, "n00", "n01")
		c.Heal()
		c.becomes(c.Hosts[2], 4*simtest.Term, "n00", "n01", "n02")
	}
}

// Such a process does not know all rosters that may be in force.
func TestMembersThatAllRestartedDuringAChangeNameTheNodeToForget(t *testing.T) {
	for restarted, needsOperator := range map[int]bool{1: false, 2: true} {
		c := started(t, 3)
		h := c.Hosts[0]
		c.Hosts[2].Kill()
		c.Edit(h, simtest.WithLimit(600))
		c.Run(simtest.Tick)
		for _, x := range c.Hosts[:restarted] {
			restart(x)
		}
		named := false
		c.Throughout(removeAfter+simtest.Term, "the status names no running node", func() bool {
			names := statusOf(h).NeedForget
			named = named || len(names) > 0
			return len(names) == 0 || names[0] == "n02" && !h.Core.Majority(h.Reading())
		})
		if removed := len(h.Core.Epoch().Roster) == 2; named != needsOperator || removed == needsOperator {
			t.Errorf("%d restarted: the status has named a node: %v\n%s", restarted, named, c)
		}
	}
}
