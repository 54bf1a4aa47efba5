package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func (n *node) enqueue(lane uint64, k key, cost int64) *replication.Place {
	p := n.Enqueue(n.now, lane, []replication.Want{{ID: k.ID, Cost: cost, Strict: k.Rule.Strict}}, k.ID)
	n.flush()
	return p
}

// listed returns the calls and units of each waitlist that the peer has received.
func (p *peer) listed() string {
	var totals [][2]int64
	for _, w := range all[wire.Waitlist](p) {
		var last wire.WaitMark
		if len(w.Marks) > 0 {
			last = w.Marks[len(w.Marks)-1]
		}
		totals = append(totals, [2]int64{last.Calls, last.Units})
	}
	return fmt.Sprint(totals)
}

func TestEveryNodeGetsAWaitlistOnceASecondAndNodesThatWaitGetEachChange(t *testing.T) {
	n := quintet(t)
	b, c, e := n.peers[0], n.peers[1], n.peers[3]
	e.congest(128)
	k := n.key("a", "b", hourly(9))
	first := n.enqueue(1, k, 2)
	second := n.enqueue(1, k, 3)
	b.send(wire.Waitlist{ID: k.ID})
	n.Dequeue(first)
	n.Refused(n.now, second, k.ID)
	n.flush()
	n.Refused(n.now, second, k.ID)
	n.flush()
	equal(t, "at a node that waits", b.listed(), "[[1 2] [2 5] [1 3]]")
	equal(t, "at another", c.listed(), "[[1 2]]")
	n.run(1100 * time.Millisecond)
	equal(t, "a second later", c.listed(), "[[1 3]]")
	e.drain()
	equal(t, "behind a crowded link", e.listed(), "[]")

	n.Dequeue(second)
	n.run(10 * time.Second)
	equal(t, "until its copy has expired", c.listed(), "[[0 0] [0 0]]")
	equal(t, "the key has a waitlist", n.PeersMayWait(k.ID), false)
}

func TestACallIsListedOnlyForTheKeyThatHasRecentlyRefusedIt(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(9))
	other := k.beside(1, k.Rule)
	b.send(wire.Waitlist{ID: k.ID})
	p := n.Enqueue(n.now, 1, []replication.Want{{ID: k.ID, Cost: 2}, {ID: other.ID, Cost: 5}}, 0)
	n.run(time.Second)
	equal(t, "while another limit holds it up", b.listed(), "[]")
	n.Refused(n.now, p, k.ID)
	n.flush()
	equal(t, "refused by one key", b.listed(), "[[1 2]]")
	n.Refused(n.now, p, other.ID)
	n.flush()
	equal(t, "refused by the other", b.listed(), "[[0 0] [1 5]]")
	n.run(2200 * time.Millisecond)
	b.inbox = nil
	n.run(time.Second)
	equal(t, "without a recent attempt", b.listed(), "[[0 0]]")
	n.run(10 * time.Second)
	n.Refused(n.now, p, k.ID)
	b.inbox = nil
	n.flush()
	equal(t, "after a late attempt", b.listed(), "[[1 2]]")
}

func TestAWaitlistOfManyCallsFitsInAPacketAndIsExactForTheFirst(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(9))
	for range 1100 {
		n.pause(time.Microsecond)
		n.Enqueue(n.now, 1, []replication.Want{{ID: k.ID, Cost: 2}}, k.ID)
	}
	n.flush()
	marks := one[wire.Waitlist](b).Marks
	for i, mark := range marks {
		equal(t, "the age of a mark's last call", mark.Age, time.Duration(1100-mark.Calls)*time.Microsecond)
		if i < 8 {
			equal(t, "the calls of an early mark", mark.Calls, int64(i+1))
		}
	}
	for i := 1; i < len(marks)-1; i++ {
		between(t, "the calls of a later mark", marks[i].Calls, max(marks[i-1].Calls+1, marks[i-1].Calls*5/4), marks[i-1].Calls*5/4+1)
	}
	equal(t, "the calls and units covered", [2]int64{marks[len(marks)-1].Calls, marks[len(marks)-1].Units}, [2]int64{1024, 2048})
}

func TestAWaitlistStatesTheNodesPaceAndWhenItLastAdmittedACall(t *testing.T) {
	type scenario struct {
		owner, replica string
		rule           count.Rule
		pace           time.Duration
	}
	each(t, map[string]scenario{
		"the owner":      {"a", "b", hourly(9), 0},
		"another node":   {"b", "a", hourly(9), 30 * time.Millisecond},
		"a strict limit": {"b", "a", strict(hourly(9)), 30*time.Millisecond + farRoundTrip},
	}, func(t *testing.T, s scenario) {
		roundTrips := map[string]time.Duration{"b": 30 * time.Millisecond, "c": farRoundTrip, "d": 2 * farRoundTrip}
		n := settled(t, []string{"a", "b", "c", "d"}, func(p *peer) { p.roundTrip = roundTrips[p.name] })
		n.peer("d").die()
		b, k := n.peer("b"), n.key(s.owner, s.replica, s.rule)
		p := n.enqueue(1, k, 1)
		first := one[wire.Waitlist](b)
		between(t, "pace", first.Pace, s.pace+200*time.Microsecond, s.pace+time.Millisecond)
		equal(t, "unserved at first", first.Unserved, time.Hour)

		n.Admitted(n.now, p, []replication.Verdict{{OK: true}})
		n.run(2 * tick)
		equal(t, "the verdicts just after an admission", len(n.JustAdmitted(n.now, p)), 1)
		n.run(time.Second + 5*tick)
		equal(t, "the verdicts later", len(n.JustAdmitted(n.now, p)), 0)
		about(t, "unserved", one[wire.Waitlist](b).Unserved, time.Second)
	})
}

func TestACallLeavesUnitsForTheOlderCallsThatPeersCanAdmitInTime(t *testing.T) {
	type scenario struct {
		pace, unserved time.Duration
		then           func(n *node, b *peer, id uint64)
		calls, units   int64
	}
	nothing := func(*node, *peer, uint64) {}
	each(t, map[string]scenario{
		"a near peer":              {then: nothing, calls: 4, units: 40},
		"two fit in the time":      {pace: 50 * time.Millisecond, then: nothing, calls: 2, units: 20},
		"a distant peer":           {pace: time.Second, unserved: 7 * time.Second, then: nothing},
		"one whose turn has come":  {pace: time.Second, unserved: 8 * time.Second, then: nothing, calls: 1, units: 10},
		"beside another that asks": {pace: time.Second, unserved: 8 * time.Second, then: func(n *node, _ *peer, id uint64) { n.peer("c").send(wire.Waitlist{ID: id}) }},
		"it is silent":             {then: func(_ *node, b *peer, _ uint64) { b.silence() }},
		"it has restarted":         {then: func(_ *node, b *peer, _ uint64) { b.restart() }},
		"its list is old":          {then: func(n *node, _ *peer, _ uint64) { n.pause(2500 * time.Millisecond) }},
		"a later list":             {then: func(_ *node, b *peer, id uint64) { b.send(wire.Waitlist{ID: id, Number: 6}) }},
		"an earlier list":          {then: func(_ *node, b *peer, id uint64) { b.send(wire.Waitlist{ID: id, Number: 4}) }, calls: 4, units: 40},
		"the next process's list": {then: func(_ *node, b *peer, id uint64) {
			b.restart()
			b.send(wire.Waitlist{ID: id, Number: 1, Marks: []wire.WaitMark{{Age: time.Hour, Calls: 1, Units: 3}}})
		}, calls: 1, units: 3},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("a", "b", hourly(9))
		p := n.enqueue(1, k, 1)
		n.run(time.Second)
		marks := []wire.WaitMark{{Age: 3 * time.Second, Calls: 1, Units: 1}, {Age: 2 * time.Second, Calls: 4, Units: 40}, {Age: tick, Calls: 9, Units: 90}}
		b.send(wire.Waitlist{ID: k.ID, Number: 5, Pace: s.pace, Unserved: s.unserved, Marks: marks})
		s.then(n, b, k.ID)
		calls, units := n.Ahead(n.now, k.ID, p, 100*time.Millisecond)
		equal(t, "calls and units", [2]int64{calls, units}, [2]int64{s.calls, s.units})
	})
}

func TestTheNumberOfWaitlistsIsBounded(t *testing.T) {
	n, b, _ := trio(t)
	marks, ordered := []wire.WaitMark{{Age: time.Second, Calls: 1, Units: 1}}, int64(0)
	lists := make([]any, 4100)
	for i := range lists {
		lists[i] = wire.Waitlist{ID: uint64(1 + i), Marks: marks}
	}
	b.send(lists...)
	for i := range lists {
		calls, _ := n.Ahead(n.now, uint64(1+i), nil, time.Second)
		ordered += calls
	}
	equal(t, "keys whose calls have an order", ordered, 4096)
}

func TestANewLaneDoesNotInheritTheStateOfOneThatHasEmptied(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(9))
	n.Dequeue(n.Enqueue(n.now, 1, []replication.Want{{ID: k.ID, Cost: 1}}, 0))
	n.enqueue(1, k, 2)
	equal(t, "listed", b.listed(), "[[1 2]]")
}
