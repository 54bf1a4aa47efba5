package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// copied returns the amounts of the copies of one key that the peer has received, in any form.
func (p *peer) copied(k key) (amounts []int64) {
	p.inbox = slices.DeleteFunc(p.inbox, func(item any) bool {
		var shard count.Copy
		switch item := item.(type) {
		case plainCopy:
			shard = count.Copy(item)
		case spentCopy:
			shard = count.Copy(item)
		}
		if shard.ID == k.ID {
			amounts = append(amounts, shard.Used)
		}
		return shard.ID == k.ID
	})
	return amounts
}

func joining(p *peer) { p.hello.State = wire.Joining }

func TestOnlyTheReplicaGetsAKeysChangesTenTimesASecond(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", hourly(1000))
	b.send(plainCopy(k.shard(2, 500)))
	for range 100 {
		n.request(k, 1)
		n.run(tick)
	}
	n.run(time.Second)
	amounts := b.copied(k)
	between(t, "copies", len(amounts), 8, 11)
	equal(t, "the last", amounts[len(amounts)-1], 100)
	none[plainCopy](c)

	b.ask(k.needing(1, 10))
	equal(t, "the copies for a lease, of the changed shard only", fmt.Sprint(b.copied(k)), "[111]")
}

func TestAllChangesOfAnIntervalAreCopiedTogether(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(9))
	for i := range uint64(1500) {
		n.Take(n.now, k.beside(i, k.Rule).costing(1))
	}
	n.until(time.Second, func() bool { return has[plainCopy](b) })
	equal(t, "copies", len(all[plainCopy](b)), 1500)
}

func TestAJoiningNodeIsSentItsFutureSlotsOnceAndThenTheirChanges(t *testing.T) {
	n, b, c := trio(t)
	owned, replicated, foreign := n.key("c", "a", hourly(99)), n.key("a", "c", hourly(99)), n.key("a", "b", hourly(99))
	c.become(wire.Guest)
	for _, k := range []key{owned, replicated, foreign} {
		n.request(k, 5)
	}
	n.request(owned.beside(1, perSecond(9)), 1)
	n.run(time.Second)
	b.inbox = nil
	_, _, moving := n.Placement()
	equal(t, "slots are moving before", moving, false)

	c.withholdsAcks = true
	c.become(wire.Joining)
	equal(t, "copies", len(all[plainCopy](c)), 2)
	none[plainCopy](b)
	equal(t, "handed over without acknowledgements", c.heard.HandedOver, false)
	c.drain()
	equal(t, "handed over", [2]bool{c.heard.HandedOver, b.heard.HandedOver}, [2]bool{true, false})
	_, _, moving = n.Placement()
	equal(t, "slots are moving", moving, true)
	equal(t, "the owner meanwhile", n.OwnerOf(owned.ID), "a")

	b.ask(owned.needing(1, 0))
	b.ask(replicated.needing(1, 0))
	equal(t, "at once", fmt.Sprint(c.copied(owned), c.copied(replicated)), "[6] []")
	n.run(heartbeat)
	equal(t, "within the interval", fmt.Sprint(c.copied(replicated), b.copied(replicated)), "[6] [6]")
	c.inbox = nil
	c.become(wire.Serving)
	none[plainCopy](c)
	equal(t, "the owner afterwards", n.OwnerOf(owned.ID), "c")
}

func TestAJoiningNodeIsSentTheChargesOfALongHandoverBeforeItTakesOver(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", hourly(99))
	c.become(wire.Guest)
	n.request(k, 5)
	for i := range 3000 { // in later slots than k
		other := key{table.First(testSlots-1-i%16) | n.random.Uint64()/table.Slots | 1, k.Rule}
		n.Restore(n.now, replication.Saved{Copy: other.shard(2, 1)})
	}
	n.run(heartbeat)
	c.withholdsAcks = true
	c.become(wire.Joining)
	b.ask(k.needing(1, 0))
	equal(t, "copies during the handover", fmt.Sprint(c.copied(k)), "[5]")
	c.drain()
	equal(t, "copies at its end", fmt.Sprint(c.copied(k)), "[6]")
	equal(t, "handed over", c.heard.HandedOver, true)
}

func TestANodeThatGetsASlotBackIsSentItAgain(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "c", hourly(99))
	c.become(wire.Guest)
	n.request(k, 5)
	n.run(heartbeat)
	c.become(wire.Serving)
	n.request(k, 1)
	n.run(heartbeat)
	c.become(wire.Guest)
	equal(t, "copies", fmt.Sprint(b.copied(k)), "[5 6]")
}

func TestALargeHandoverLeavesRoomForOtherMessagesAndLosesNoCount(t *testing.T) {
	const keys = 3000
	n := settled(t, []string{"a", "b"})
	b, k := n.peer("b"), n.key("a", "b", hourly(99))
	b.die()
	for range keys {
		n.Take(n.now, key{table.First(table.SlotOf(k.ID)) | n.random.Uint64()/table.Slots | 1, k.Rule}.costing(1))
	}
	n.run(heartbeat)
	b.withholdsAcks = true
	b.reconnect()
	equal(t, "a token request meanwhile", b.ask(k.needing(0, 0)).Remaining, 99)
	n.Leave()
	n.run(heartbeat)
	equal(t, "the state", n.Stats().State, wire.Leaving)
	equal(t, "copied, and handed over", [2]bool{n.Copied(), n.HandedOver()}, [2]bool{})
	b.drain()
	n.run(heartbeat)
	copied := map[uint64]bool{}
	for _, shard := range all[plainCopy](b) {
		copied[shard.ID] = true
	}
	equal(t, "copied keys", len(copied), keys)
	equal(t, "rights", len(all[right](b)), keys)
	equal(t, "copied, and handed over at the end", [2]bool{n.Copied(), n.HandedOver()}, [2]bool{true, true})
}

func TestACongestedReplicaIsSentTheWholeSlotLater(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(99))
	b.send(plainCopy(k.shard(2, 20)))
	b.congest(384)
	n.submit(command(wire.Take, k.hold(1)))
	b.drain()
	equal(t, "copies", fmt.Sprint(b.copied(k)), "[20 1]")
}

func TestANodeDropsTheCountsOfALostSlotOnceNobodyNeedsThem(t *testing.T) {
	type scenario struct {
		event   func(n *node, owner *peer)
		replica string
		used    int64
		dropped bool
	}
	nothing := func(*node, *peer) {}
	each(t, map[string]scenario{
		"a lost slot":          {event: nothing, replica: "c", used: 5, dropped: true},
		"a replicated slot":    {event: nothing, replica: "a", used: 5},
		"a spent quota":        {event: nothing, replica: "c", used: 99},
		"one in a full table":  {event: func(n *node, _ *peer) { n.setTableSize(1) }, replica: "c", used: 99, dropped: true},
		"one at a non-member":  {event: func(n *node, _ *peer) { n.setMembers("b", "c") }, replica: "c", used: 99, dropped: true},
		"the node is stopping": {event: func(n *node, _ *peer) { n.Leave() }, replica: "c", used: 5},
		"a handover is stuck": {event: func(_ *node, owner *peer) {
			owner.withholdsAcks = true
			owner.die()
			owner.reconnect()
		}, replica: "c", used: 5},
		"slots keep moving": {event: func(n *node, owner *peer) {
			n.run(50 * time.Second)
			owner.become(wire.Leaving)
			owner.become(wire.Serving)
		}, replica: "c", used: 5},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", s.replica, hourly(99))
		shard := k.shard(2, s.used)
		shard.Level = s.used * table.MaxLevel / 99
		b.send(plainCopy(shard))
		s.event(n, b)
		n.run(time.Duration(int64(time.Hour+62*time.Second) - n.now)) // the sweep passes the first slots once a minute
		equal(t, "dropped", n.used(k) == 0, s.dropped)
	})
}

func TestExpiredCountsAreFreedWithinAMinute(t *testing.T) {
	n, k := lone(t, perSecond(9))
	n.request(k, 1)
	n.request(k.beside(1, strict(k.Rule)), 1)
	n.run(time.Minute)
	equal(t, "shards", n.Stats().Shards+n.Stats().StrictShards, 0)
}

func TestASpentQuotaGoesToEveryMember(t *testing.T) {
	n := quintet(t)
	b, c, d, e := n.peers[0], n.peers[1], n.peers[2], n.peers[3]
	visitor := n.connect("guest", guest)
	n.run(untilStable + time.Minute)
	spent, unspent, short := n.key("a", "b", hourly(16)), n.key("a", "b", hourly(16)), n.key("a", "b", count.Rule{Limit: 16, Period: time.Minute})
	e.congestWithBulk()
	b.send(plainCopy{ID: spent.ID, Tag: 2, Used: 1, TTL: tick})
	n.run(tick)
	n.request(unspent, 7)
	n.request(short, 16)
	n.request(spent, 15)
	n.run(heartbeat)
	equal(t, "the copy", one[spentCopy](c).Used, 15)
	equal(t, "another copy", one[spentCopy](d).Used, 15)
	e.drain()
	for _, p := range []*peer{b, e, visitor} {
		none[spentCopy](p)
	}
	n.run(2 * time.Minute)
	equal(t, "the copy for a link that was busy", one[spentCopy](e).Used, 15)
	none[spentCopy](c)

	foreign := n.key("b", "c", hourly(16))
	request := foreign.needing(16, 0)
	request.Forwarded, request.Rule.Unconserved = true, true
	e.ask(request)
	n.run(heartbeat)
	none[spentCopy](e)
}

func TestANodeWithoutTheCountPassesAForwardedRequestOnToTheOwner(t *testing.T) {
	n := quintet(t)
	b, e := n.peers[0], n.peers[3]
	request := n.key("b", "c", hourly(16)).needing(1, 0)
	request.Forwarded = true
	e.post(request)
	equal(t, "the key", one[wire.TokenRequest](b).ID, request.ID)
	none[wire.TokenResponse](e)
}

func TestOnlyTheOwnerRepeatsSpentQuotasAfterAChangeOfOwners(t *testing.T) {
	n, b, c := trio(t)
	own, replicated := n.key("a", "b", hourly(16)), n.key("b", "a", hourly(16))
	for _, k := range []key{own, replicated} {
		shard := k.shard(2, 16)
		shard.Level = table.MaxLevel
		b.send(plainCopy(shard))
	}
	c.restart()
	c.congestWithBulk()
	n.run(time.Minute)
	c.drain()
	none[spentCopy](c)
	n.run(time.Minute)
	equal(t, "the key", one[spentCopy](c).ID, own.ID)
}

func TestACrowdedTableTakesNoNewSpentQuotasButUpdatesThoseThatItHas(t *testing.T) {
	n, b, _ := trio(t)
	n.setTableSize(4)
	k := n.key("b", "c", hourly(99))
	for i := range uint64(4) {
		b.send(spentCopy(k.beside(i, k.Rule).shard(2, 98)))
	}
	b.send(spentCopy(k.shard(2, 99)))
	equal(t, "shards", n.Stats().Shards, 3)
	equal(t, "used", n.used(k), 99)
	equal(t, "half full with the slots of other nodes", n.HalfFull(), false)
	n.setTableSize(5)
	for i, want := range []bool{false, true} {
		n.request(n.key("a", "b", hourly(99)), 99)
		equal(t, fmt.Sprint("half full with own keys: ", i+1), n.HalfFull(), want)
	}
}

func TestRightsGoToTheNextOwnerWithTheirRefunds(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", hourly(99))
	tag := n.request(k, 5).Tag
	n.correct(k, -1, tag)
	c.send(right(k.shard(2, 20)))
	n.run(heartbeat)
	b.inbox = nil

	c.become(wire.Leaving)
	equal(t, "the spare right, which the replica keeps", one[right](b).Tag, 2)
	b.inbox = nil
	n.Leave()
	n.run(heartbeat)
	equal(t, "the last right", one[right](b).Tag, tag)
	equal(t, "the refunds before it", b.copied(k)[0], 1)
	none[right](c)
}

func TestAReplicaKeepsASpareRightButNotTheOnlyOne(t *testing.T) {
	for shards, passed := range map[int]int{1: 1, 2: 0} {
		n, b, c := trio(t)
		k := n.key("b", "a", hourly(99))
		c.send(right(k.shard(2, 20)))
		if shards == 2 {
			b.send(plainCopy(k.shard(4, 20)))
		}
		c.become(wire.Leaving)
		equal(t, "rights passed to the owner", len(all[right](b)), passed)
		n.Leave()
		n.run(heartbeat)
		equal(t, "rights passed at the exit", len(all[right](b)), 1-passed)
	}
}

func TestANodeKeepsItsRightsIfTheNextOwnerIsSilent(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("b", "c", hourly(99))
	c.send(right(k.shard(2, 20)))
	b.silence()
	c.become(wire.Leaving)
	b.reconnect()
	n.run(heartbeat)
	none[right](b)
	request := k.needing(1, 0)
	request.Forwarded = true
	equal(t, "the shard that it increments", c.ask(request).Tag, 2)
}

func TestTheOwnerSendsItsSpareRightToTheNodeThatWillNeedItNext(t *testing.T) {
	type scenario struct {
		event func(b, c *peer)
		to    string
	}
	each(t, map[string]scenario{
		"the replica":              {func(_, c *peer) { c.become(wire.Serving) }, "b"},
		"a joining owner":          {func(_, c *peer) { c.become(wire.Joining) }, "c"},
		"the replica is departing": {func(b, _ *peer) { b.become(wire.Leaving) }, ""},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t)
		k := n.key("c", "a", hourly(99))
		if s.to == "b" {
			k = n.key("a", "b", hourly(99))
		}
		c.become(wire.Guest)
		b.send(right(k.shard(2, 1)), right(k.shard(4, 1)))
		s.event(b, c)
		for _, p := range n.peers {
			equal(t, "sent to "+p.name, has[right](p), p.name == s.to)
		}
	})
}

func TestManyRightsLeaveRoomOnTheLinkAndDelayAnExitOnlyBriefly(t *testing.T) {
	const keys = 3000
	n := settled(t, []string{"a", "b"})
	b, k := n.peer("b"), n.key("a", "b", hourly(99))
	for range keys {
		n.Take(n.now, key{table.First(table.SlotOf(k.ID)) | n.random.Uint64()/table.Slots | 1, k.Rule}.costing(1))
	}
	n.run(heartbeat)
	b.withholdsAcks = true
	n.Leave()
	n.run(time.Second)
	between(t, "rights in flight", len(all[right](b)), 1, keys/2)
	equal(t, "handed over", n.HandedOver(), false)
	n.run(1200 * time.Millisecond)
	b.drain()
	none[right](b)
	equal(t, "left", n.Left(), true)
}

func TestAMinorityKeepsItsMarkersUntilTheHealedClusterHasExchangedItsCounts(t *testing.T) {
	for name, healsFor := range map[string]time.Duration{"briefly": 0, "without acknowledgements": 2 * time.Second} {
		n, b, c := trio(t)
		k := n.key("a", "b", hourly(90))
		b.die()
		c.die()
		n.burst(k)
		b.withholdsAcks = healsFor > 0
		b.reconnect()
		n.run(healsFor)
		n.setMembers("a", "c", "d")
		equal(t, "admitted after the partition has healed "+name, n.burst(k), 0)
	}
}
