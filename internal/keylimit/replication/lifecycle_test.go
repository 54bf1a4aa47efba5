package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestANodeServesOnceEveryLivePeerHasHandedItsSlotsOver(t *testing.T) {
	type scenario struct {
		peer func(*peer)
		wait time.Duration
	}
	const never = 3 * time.Second
	each(t, map[string]scenario{
		"all have":           {func(*peer) {}, 0},
		"a member is absent": {absent, 1200 * time.Millisecond},
		"one has not":        {func(p *peer) { p.hello.HandedOver = false }, never},
	}, func(t *testing.T, s scenario) {
		n := newNode(t, "a", "b", "c")
		n.connect("b")
		n.connect("c", s.peer)
		n.connect("guest", guest, absent)
		n.Receive(n.now, "guest", packetOf(wire.Header{From: 1}, nil))
		about(t, "the wait", n.until(never, func() bool { return n.Stats().State == wire.Serving }), s.wait)
		n.run(2 * time.Second)
		equal(t, "ready", n.Ready(), s.wait < never)
		n.StopWaiting(n.now)
		equal(t, "ready once it stops waiting", n.Ready(), true)
		n.Leave()
		n.run(heartbeat)
		n.StopWaiting(n.now)
		equal(t, "the state of a stopping node", n.Stats().State, wire.Guest)
		equal(t, "ready while stopping", n.Ready(), false)
	})
}

func TestAStartingNodeWaitsUpToTwiceAsLongForAMemberThatGossipHasFound(t *testing.T) {
	for running, want := range map[string]time.Duration{"b": 1200 * time.Millisecond, "c": 2400 * time.Millisecond} {
		n := newNode(t, "a", "b", "c")
		n.connect("b")
		n.connect("c", absent)
		about(t, "the wait with "+running, n.until(3*time.Second, func() bool { return !n.ExpectPeers(n.now, []string{running}) }), want)
	}
}

func TestAStartingNodeDecidesNothingUntilItKnowsAnOwner(t *testing.T) {
	n := newNode(t, "a", "b")
	n.connect("b", joining, func(p *peer) { p.hello.HandedOver = false })
	n.run(2 * time.Second)
	k := key{1, hourly(9)}
	o, r := n.request(k, 1), n.submit(command(wire.Take, k.part(1)))
	equal(t, "the owner", n.OwnerOf(k.ID), "")
	is(t, "a request", o, waiting)
	equal(t, "a command is done", r.done, false)
	equal(t, "a probe", n.probe(k, 1).Verdict, replication.Unknown())
	_, _, moving := n.Placement()
	equal(t, "slots are moving", moving, true)

	n.Leave()
	n.run(heartbeat)
	equal(t, "the state after a stop during the join", n.Stats().State, wire.Guest)
	is(t, "the request, which the node now counts itself", o, admitted)
	equal(t, "the command", r.OK, true)

	n = newNode(t, "b")
	equal(t, "the owner for a guest that has met no member", n.OwnerOf(k.ID), "")
	n.run(untilDead)
	equal(t, "the owner once it has given up", n.OwnerOf(k.ID), "a")
}

func TestARemovedNodeHandsOverAndServesAgainIfItIsAddedInTime(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "a", hourly(9))
	b.send(plainCopy(k.shard(2, 1)))
	n.peer("c").withholdsAcks = true
	n.setMembers("b", "c")
	equal(t, "the state during the handover", n.Stats().State, wire.Leaving)
	n.setMembers("a", "b", "c")
	equal(t, "the state", n.Stats().State, wire.Serving)
	n.peer("c").drain()
	n.setMembers("b", "c")
	n.run(time.Second)
	equal(t, "left, and handed over without a stop", [2]bool{n.Left(), n.HandedOver()}, [2]bool{})
}

func TestTheSameRosterAgainChangesNothing(t *testing.T) {
	n, _, _ := trio(t, func(p *peer) { p.hello.TransferRoster = 1 })
	for _, p := range n.peers {
		sentNothing(p)
		p.announce()
	}
	n.SetMembers(n.now, []string{"c", "a", "b", "a"})
	equal(t, "caught up", n.CaughtUp(), true)
}

func TestAStoppingNodeExitsOnlyOnceOthersHaveAllThatItHolds(t *testing.T) {
	// Each scenario begins something after the handover, and returns what ends it.
	each(t, map[string]func(n *node, b, c *peer, k key) func(){
		"a waiting request": func(n *node, b, _ *peer, k key) func() {
			n.request(k, 1)
			return func() { b.respond(grant(1, 5)) }
		},
		"a command": func(n *node, b, _ *peer, k key) func() {
			n.submit(command(wire.Settle, k.part(1)))
			return func() { b.execute(true) }
		},
		"a forwarded request": func(_ *node, b, c *peer, k key) func() {
			c.post(k.needing(1, 0))
			return func() { b.respond(grant(1, 5)) }
		},
		"an unacknowledged refund": func(n *node, b, _ *peer, k key) func() {
			b.withholdsAcks = true
			n.correct(k, -1, ownersTag)
			return b.drain
		},
		"an adjustment for a silent node": func(n *node, b, _ *peer, k key) func() {
			b.disconnect()
			n.correct(k.beside(1, monthly(9)), -1, ownersTag)
			return b.reconnect
		},
	}, func(t *testing.T, begin func(*node, *peer, *peer, key) func()) {
		n, b, c := trio(t)
		k := n.key("b", "c", hourly(9))
		n.Leave()
		n.run(10 * tick)
		equal(t, "left while packets may be in flight", n.Left(), false)
		end := begin(n, b, c, k)
		n.run(3 * heartbeat)
		equal(t, "left", n.Left(), false)
		end()
		n.run(3 * heartbeat)
		equal(t, "left at the end", n.Left(), true)
	})
}

func TestAStoppingNodeFirstReturnsItsTokensAndCopiesItsLastCharges(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", hourly(2000))
	n.borrow(b, k, 10)
	n.Leave()
	equal(t, "handed over at once", n.HandedOver(), false)
	n.run(heartbeat)
	equal(t, "returned", one[wire.TokenReturn](b).Tokens, 10)

	request := k.needing(0, 0)
	request.Debt, request.Forwarded = 1, true
	c.ask(request)
	equal(t, "left with a charge that it has not copied", n.Left(), false)
	n.run(heartbeat)
	equal(t, "left", n.Left(), true)

	n.borrow(b, k, 10)
	n.run(tick)
	n.borrow(b, k.beside(1, k.Rule), 10)
	equal(t, "left with leased tokens", n.Left(), false)
}

func TestAForwardedRequestWithoutAResponseDelaysAnExitForSixSeconds(t *testing.T) {
	n, _, c := trio(t)
	c.post(n.key("b", "c", hourly(9)).needing(1, 0))
	n.Leave()
	about(t, "the wait", n.until(time.Minute, n.Left), 6*time.Second)
}

func TestASuccessorIsAPeerThatRespondsAndStays(t *testing.T) {
	type scenario struct {
		change    func(*peer)
		successor bool
	}
	each(t, map[string]scenario{
		"serving": {func(*peer) {}, true},
		"joining": {func(p *peer) { p.become(wire.Joining) }, true},
		"leaving": {func(p *peer) { p.become(wire.Leaving) }, false},
		"silent":  {(*peer).silence, false},
		"dead":    {(*peer).die, false},
	}, func(t *testing.T, s scenario) {
		n := settled(t, []string{"a", "b"})
		s.change(n.peer("b"))
		equal(t, "has a successor, and has copied", [2]bool{n.HasSuccessor(), n.Copied()}, [2]bool{s.successor, s.successor})
		n.Leave()
		n.run(heartbeat)
		equal(t, "handed over", n.HandedOver(), s.successor)
	})
	n, b, _ := trio(t)
	b.silence()
	equal(t, "copied while one replica is silent", n.Copied(), false)
}

func TestAKeyMovesToItsReplicaWhileItsOwnerDoesNotRespond(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", hourly(9))
	b.silence()
	equal(t, "while the owner is silent", n.OwnerOf(k.ID), "c")
	c.silence()
	equal(t, "while both are", n.OwnerOf(k.ID), "b")
	c.reconnect()
	equal(t, "lapses", n.Stats().Lapses, 1)
	about(t, "the rest of the time until the owner is dead", n.until(time.Minute, func() bool { return n.Stats().Live == 2 }), 700*time.Millisecond)
	b.reconnect()
	equal(t, "once the owner is back", n.OwnerOf(k.ID), "b")
	b.restart()
	equal(t, "lapses, which do not include restarts", n.Stats().Lapses, 2)
}

func TestAPeerThatOnlySendsIsDead(t *testing.T) {
	n, b, _ := trio(t)
	b.deaf = true
	about(t, "the time", n.until(time.Minute, func() bool { return n.Stats().Live == 2 }), 2400*time.Millisecond)
	n.run(time.Second)
	equal(t, "live nodes after further heartbeats", n.Stats().Live, 2)
}

func TestAPauseOfTheNodeDoesNotCountAgainstItsPeers(t *testing.T) {
	n, _, _ := trio(t)
	n.run(untilStable)
	k := n.key("a", "b", hourly(9))
	n.pause(10 * time.Second)
	n.Turn(n.now)
	equal(t, "live nodes", n.Stats().Live, 3)
	equal(t, "the sole owner", n.IsSoleOwner(k.ID), false)
}

func TestAnIdleNodeSendsFiveHeartbeatsASecondToMembersAndLivePeers(t *testing.T) {
	n, b, c := trio(t)
	visitor, gone := n.connect("visitor", guest), n.connect("gone", guest)
	n.run(time.Second)
	c.disconnect()
	gone.disconnect()
	n.run(3 * time.Second)
	for _, p := range n.peers {
		p.packets = 0
	}
	n.run(2 * time.Second)
	equal(t, "to a live and a dead member, and a live and a dead guest", [4]int{b.packets, c.packets, visitor.packets, gone.packets}, [4]int{10, 10, 10, 0})
	n.setMembers("a", "b", "c", "d")
	equal(t, "at once after a change, to the live and the dead member", [2]int{b.packets, c.packets}, [2]int{11, 10})
	equal(t, "the next turn", time.Duration(n.Turn(n.now)-n.now) > tick, true)
}

func TestALargeClusterSendsHeartbeatsLessOften(t *testing.T) {
	names := []string{"a", "b"}
	for len(names) < 100 {
		names = append(names, fmt.Sprint("n", len(names)))
	}
	n := newNode(t, names...)
	b := n.connect("b", absent)
	n.run(1900 * time.Millisecond)
	equal(t, "heartbeats", b.packets, 2)
}

func TestAPacketThatHasWaitedForAPausedNodeIsIgnoredOnceItsSenderMayHaveGivenUp(t *testing.T) {
	type scenario struct {
		pause    time.Duration
		fallback bool
		used     int64
	}
	each(t, map[string]scenario{
		"an adjustment in time": {2500 * time.Millisecond, true, 1},
		"a late one":            {3100 * time.Millisecond, true, 0},
		"another item in time":  {19 * time.Second, false, 1},
		"a late item":           {21 * time.Second, false, 0},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("a", "c", monthly(9))
		item := encode(k.adjusting(1))
		if s.fallback {
			b.link.AddWithFallback(n.now, item, item)
		} else {
			b.link.Add(item)
		}
		b.link.Send(n.now, b.emit)
		n.pause(s.pause)
		n.transit[0]()
		equal(t, "used", n.used(k), s.used)
	})
}

func TestAnItemWithAFallbackIsAcknowledgedAtOnce(t *testing.T) {
	n, b, _ := trio(t)
	item := encode(n.key("a", "c", monthly(9)).adjusting(1))
	b.link.Add(item)
	b.send()
	equal(t, "other packets that are not acknowledged at once", b.link.Backlog(), 1)
	n.run(2 * tick)
	equal(t, "after two ticks", b.link.Backlog(), 0)
	b.link.AddWithFallback(n.now, item, item)
	b.send()
	equal(t, "packets with a fallback", b.link.Backlog(), 0)
}

func TestAMalformedPacketIsCountedAndHasNoEffect(t *testing.T) {
	// Each scenario returns an item, and a function that reports whether it has taken effect.
	type scenario func(n *node, b *peer, own, other key) (any, func() bool)
	each(t, map[string]scenario{
		"hello": func(n *node, b *peer, _, other key) (any, func() bool) {
			return wire.Hello{}, func() bool { return n.OwnerOf(other.ID) != "b" }
		},
		"support": func(n *node, b *peer, _, _ key) (any, func() bool) {
			n.divideEvenly()
			c := n.peer("c")
			c.become(wire.Guest)
			c.die()
			return wire.Support{Roster: b.hello.Roster, HasPart: true, Stopped: members(2)}, func() bool { return !n.Divided() }
		},
		"token request": func(_ *node, b *peer, own, _ key) (any, func() bool) {
			return own.needing(1, 0), func() bool { return has[wire.TokenResponse](b) }
		},
		"token response": func(n *node, b *peer, _, other key) (any, func() bool) {
			o := n.request(other, 1)
			return wire.TokenResponse{Number: one[wire.TokenRequest](b).Number, ID: other.ID, Tokens: 1}, func() bool { return o.OK }
		},
		"return": func(n *node, _ *peer, own, _ key) (any, func() bool) {
			return own.returning(1, n.request(own, 1).Tag), func() bool { return n.used(own) == 0 }
		},
		"adjustment": func(n *node, _ *peer, own, _ key) (any, func() bool) {
			return own.adjusting(1), func() bool { return n.used(own) > 0 }
		},
		"lease report": func(n *node, b *peer, own, _ key) (any, func() bool) {
			return wire.LeaseReport{Number: b.ask(own.needing(1, 9)).Number, ID: own.ID}, func() bool { return n.request(own, 0).Remaining == 98 }
		},
		"recall": func(_ *node, b *peer, _, other key) (any, func() bool) {
			return wire.Recall{ID: other.ID}, func() bool { return has[wire.TokenReturn](b) }
		},
		"copy": func(n *node, _ *peer, own, _ key) (any, func() bool) {
			return plainCopy(own.shard(2, 1)), func() bool { return n.used(own) > 0 }
		},
		"command": func(_ *node, b *peer, own, _ key) (any, func() bool) {
			return command(wire.Take, own.part(1)), func() bool { return has[wire.Result](b) }
		},
		"result": func(n *node, b *peer, _, other key) (any, func() bool) {
			r := n.submit(command(wire.Settle, other.part(1)))
			return wire.Result{Number: one[wire.Command](b).Number}, func() bool { return r.done }
		},
		"proposal": func(_ *node, b *peer, _, other key) (any, func() bool) {
			return wire.Proposal{Shard: other.shard(2, 1)}, func() bool { return has[wire.Vote](b) }
		},
		"vote": func(n *node, b *peer, own, _ key) (any, func() bool) {
			o := n.request(key{own.ID, strict(hourly(9))}, 1)
			return wire.Vote{Round: one[wire.Proposal](b).Round, ID: own.ID, Weight: wire.CaughtUp}, func() bool { return o.OK }
		},
		"class state": func(n *node, _ *peer, own, _ key) (any, func() bool) {
			k := key{own.ID, slowBucket()}
			return wire.ClassState{ID: low.Toggle(k.ID), Flooded: time.Minute}, func() bool { return !n.requestIn(k, low, 1, yields).OK }
		},
		"waitlist": func(n *node, _ *peer, own, _ key) (any, func() bool) {
			return wire.Waitlist{ID: own.ID}, func() bool { return n.PeersMayWait(own.ID) }
		},
	}, func(t *testing.T, prepare scenario) {
		n, b, _ := trio(t)
		item, tookEffect := prepare(n, b, n.key("a", "c", monthly(99)), n.key("b", "c", hourly(99)))
		whole := encode(item)
		b.link.Add(whole[:len(whole)-1])
		b.send()
		equal(t, "a truncated item has an effect", tookEffect(), false)
		b.send(item)
		equal(t, "the whole item has an effect", tookEffect(), true)
		equal(t, "dropped packets", n.Stats().Dropped, 1)
	})
}

func TestPacketsWithoutAHeaderOrFromTooManyNamesAreDropped(t *testing.T) {
	n, packet := alone(t), packetOf(wire.Header{From: 1}, nil)
	n.Receive(n.now, "a", packet)
	n.Receive(n.now, "b", packet[1:])
	equal(t, "dropped", n.Stats().Dropped, 2)
	for i := range 4096 {
		n.Receive(n.now, fmt.Sprint(i), packet)
	}
	equal(t, "dropped beyond 4,096 names", n.Stats().Dropped, 4)
	n.pause(time.Minute)
	n.Turn(n.now)
	n.Receive(n.now, "c", packet)
	equal(t, "dropped a minute later", n.Stats().Dropped, 5)
	n.pause(61 * time.Second)
	n.Turn(n.now)
	n.Receive(n.now, "c", packet)
	equal(t, "dropped once those names have expired", n.Stats().Dropped, 5)
}

func TestAStopWaitsUntilAPeerHasConfirmedTheAcknowledgementOfItsUsage(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(9))
	item := encode(wire.Adjustment{ID: k.ID, Rule: k.Rule, Units: 1})
	n.Leave()
	n.run(tick)
	b.deaf = true
	b.link.AddWithFallback(n.now, item, item)
	b.send()
	n.run(time.Second)
	equal(t, "left while the peer may lack the acknowledgement", n.Left(), false)
	b.deaf = false
	n.run(time.Second)
	equal(t, "left", n.Left(), true)
}

func TestUsageThatIsGivenUpToAPeerWithoutRecordsPutsTheMonthInDoubt(t *testing.T) {
	for _, tc := range []struct{ keepsRecords, stops, want bool }{{want: true}, {keepsRecords: true}, {stops: true}} {
		n, b, _ := trio(t, func(p *peer) {
			if !tc.keepsRecords {
				withoutProtocol(p)
			}
		})
		n.SetMonths(n.now, replication.Month{Number: 7, End: n.now + int64(time.Hour), NextEnd: n.now + int64(2*time.Hour)})
		k := n.key("b", "c", monthly(9))
		b.withholdsAcks = true
		n.CorrectCurrent(n.now, k.costing(-1), ownersTag)
		n.run(tick)
		if tc.stops {
			b.become(wire.Guest)
		}
		b.restart()
		equal(t, "in doubt", n.IsInDoubt(7), tc.want)
	}
}
