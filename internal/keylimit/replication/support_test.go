package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func (n *node) divideEvenly() {
	n.SetParts(n.now, replication.Parts{Of: replication.Apportion(n.members, slices.Repeat([]int64{1}, len(n.members))), LongestFill: time.Second})
}

// conservedKey returns a key whose bucket holds 1,000 tokens, and gains none during a test. Its
// burst is therefore the part that the node has, in thousandths.
func (n *node) conservedKey(owner, replica string) key {
	return n.key(owner, replica, bucket(1000, 1000*time.Hour))
}

// part returns the thousandths of a conserved limit that the node admits for the key's slot.
func (n *node) part(k key) int64 {
	v, _ := n.Inspect(n.now, k.beside(1+n.random.Uint64N(1<<20), k.Rule).costing(0))
	return v.Remaining
}

// sidePart returns the thousandths of the conserved limits that the node's side has.
func (n *node) sidePart() int64 {
	part, _ := n.IdleParts()
	return part / 1000
}

// weighted returns a cluster in which a, b and c have 10, 30 and 60 % of the conserved limits.
func weighted(t *testing.T, options ...func(*peer)) (n *node, b, c *peer) {
	n, b, c = trio(t, options...)
	n.SetParts(n.now, replication.Parts{Of: replication.Apportion(n.members, []int64{1, 3, 6}), LongestFill: time.Second})
	return n, b, c
}

func members(indexes ...int) (set wire.Set) {
	for _, index := range indexes {
		set.Add(index)
	}
	return set
}

func TestApportionLeavesNoRemainder(t *testing.T) {
	parts := replication.Apportion([]string{"a", "b", "c"}, []int64{1, 1, 1})
	equal(t, "the sum", parts["a"]+parts["b"]+parts["c"], count.Whole)
	between(t, "a third", parts["c"], 333_333, 333_334)
}

func TestANodeHasThePartsOfTheMembersThatPreferIt(t *testing.T) {
	n, b, c := weighted(t)
	own, inherited := n.conservedKey("a", "b"), n.conservedKey("c", "a")
	equal(t, "in a healthy cluster", n.part(own), 1000)
	b.support.HasPart = false
	b.announce()
	equal(t, "while a member of the majority claims no part", n.part(own), 1000)
	b.support.HasPart = true

	c.die()
	equal(t, "just after a loss, which the other member has not noticed", n.part(inherited), 400)
	equal(t, "the members that the node skips", b.heardSupport.Skips, members(2))
	n.run(3 * time.Second)
	equal(t, "while that member still reaches the owner", n.part(inherited), 100)
	equal(t, "for a key of which the node ranks first", n.part(own), 400)
	b.support.Skips = members(2)
	b.announce()
	equal(t, "once it has lost the owner too", n.part(inherited), 400)
	part, idle := n.IdleParts()
	equal(t, "the side's part and the idle members", fmt.Sprint(part, idle), "400000 [c]")

	n.SetParts(n.now, replication.Parts{})
	equal(t, "a request without any parts", n.request(own, 1).Verdict, replication.Unanswered())
}

func TestNewPartsJustAfterAnOwnersHelloRefuseNoRequest(t *testing.T) {
	n, b, _ := weighted(t)
	k := n.conservedKey("b", "a")
	b.become(wire.Joining)
	n.run(3 * time.Second) // until the node is sure that b has leased out no tokens
	b.hello.State = wire.Serving
	b.beat()
	for _, receive := range n.transit { // without the turn that follows
		receive()
	}
	n.transit = nil
	n.divideEvenly()
	got := n.request(k, 1)
	b.respond(wire.TokenResponse{Tokens: 1, ValidFor: time.Second})
	equal(t, "admitted", got.OK, true)
}

func TestANodeWithoutAPartOfAKeyGrantsNoTokens(t *testing.T) {
	n, b, _ := trio(t)
	n.SetParts(n.now, replication.Parts{Of: map[string]int64{"b": count.Whole}})
	k := n.conservedKey("c", "a")
	n.peer("c").die()
	n.run(3 * time.Second)
	got := b.ask(k.needing(1, 0))
	equal(t, "tokens", got.Tokens, 0)
	equal(t, "the retry delay", got.Retry, time.Second)
}

func TestASideWithoutAPartDoesNotCallAKeySpent(t *testing.T) {
	n, b, c := trio(t)
	k := n.conservedKey("a", "b")
	n.SetParts(n.now, replication.Parts{Of: map[string]int64{"c": count.Whole}})
	c.die()
	equal(t, "a peer's request", b.ask(k.needing(1, 0)).Cause, wire.Unreachable)
	equal(t, "a peer's report", b.ask(k.needing(0, 0)).Cause, wire.Unreachable)

	n.setMembers("a", "b", "c", "d") // the node does not know its side yet, so it routes its requests as usual
	equal(t, "a local request", n.request(k, 1).Cause, wire.Unreachable)
	command := n.submit(wire.Command{Op: wire.Take, Key: k.ID, Parts: []wire.Part{{ID: k.ID, Rule: k.Rule, Cost: 1}}})
	equal(t, "a command", command.Parts[0].Cause, wire.Unreachable)
}

func TestALookGetsTheCountFromAnOwnerWithoutAPart(t *testing.T) {
	n, b, _ := trio(t)
	k := n.conservedKey("b", "a")
	for cost, cause := range []wire.Cause{wire.Spent, wire.Unreachable} {
		o := n.request(k, int64(cost))
		b.respond(wire.TokenResponse{Cause: wire.Unreachable})
		is(t, "the request", o, refused)
		equal(t, "its cause", o.Cause, cause)
	}
}

func TestAMembersSupportOutlastsAChangeOfTheRosterOnlyBriefly(t *testing.T) {
	n, b, _ := weighted(t)
	k := n.conservedKey("a", "b")
	b.adopt("a", "b")
	b.support.HasPart = false
	n.run(2600 * time.Millisecond)
	equal(t, "at first", n.part(k), 1000)
	b.support.HasPart = true
	n.run(3 * heartbeat)
	equal(t, "later", n.part(k), 700)
	b.adopt(n.members...)
	n.run(2 * heartbeat)
	equal(t, "once the rosters agree", n.part(k), 1000)
}

func TestAPeerGivesItsPartOnlyOnceItHasSaidToWhom(t *testing.T) {
	n, _, _ := weighted(t, func(p *peer) { p.support.Roster++ })
	equal(t, "beside peers that have always had another roster", n.part(n.conservedKey("a", "b")), 100)

	n, b, _ := weighted(t)
	b.support.Roster++
	b.restart()
	n.run(heartbeat)
	equal(t, "beside one that has just restarted so", n.part(n.conservedKey("a", "b")), 700)
}

func TestAStoppedMembersPartNeedsAMajorityThatKnowsOfTheStop(t *testing.T) {
	n, b, c := weighted(t)
	k := n.conservedKey("a", "b")
	c.become(wire.Guest)
	equal(t, "the stops that the node reports", b.heardSupport.Stopped, members(2))
	equal(t, "while it is still in contact", n.part(k), 1000)
	c.die()
	equal(t, "while only this node knows", n.part(k), 400)
	_, idle := n.IdleParts()
	equal(t, "idle members", fmt.Sprint(idle), "[c]")
	b.support.Stopped = members(2)
	b.announce()
	equal(t, "once a majority knows", n.part(k), 1000)
	_, idle = n.IdleParts()
	equal(t, "idle members then", len(idle), 0)
}

func TestAStoppingNodeUsesItsPartOnlyWhileNoOtherNodeServes(t *testing.T) {
	n, b, c := weighted(t)
	n.Leave()
	n.run(heartbeat)
	equal(t, "claims its part", b.heardSupport.HasPart, false)
	b.die()
	c.die()
	equal(t, "its part alone", n.sidePart(), 100)
}

func TestOnlyTheFirstSilenceOfAMinuteMovesAConservedKeyToItsReplica(t *testing.T) {
	for quiet, moves := range map[time.Duration]bool{50 * time.Second: false, untilStable: true} {
		n, b, _ := weighted(t)
		k, ordinary := n.conservedKey("b", "a"), n.key("b", "a", hourly(9))
		b.silence()
		equal(t, "the replica's part at the first silence", n.part(k), 1000)
		b.reconnect()
		n.run(quiet)
		b.silence()
		equal(t, "the replica admits at the second", n.request(k, 1).OK, moves)
		is(t, "a request for an ordinary key", n.request(ordinary, 1), admitted)
	}
}

func TestAfterARepeatedLossThePartsStayIdleAndNoDebtIsAdmitted(t *testing.T) {
	for quiet, repeated := range map[time.Duration]bool{50 * time.Second: true, untilStable: false} {
		n, b, c := weighted(t, far, withoutProtocol)
		inherited, remote := n.conservedKey("b", "a"), n.conservedKey("c", "a")
		b.die()
		b.reconnect()
		n.run(quiet)
		b.die()
		equal(t, "the part of a key of the lost node", n.part(inherited) == 0, repeated)
		o := n.request(remote, 1)
		equal(t, "a request for a far key waits", o.waited, repeated)
		n.Timeout(n.now, remote.ID, &o.waiter)
		equal(t, "it passes without a response", o.OK, !repeated)
		equal(t, "one of a class waits", n.requestIn(n.conservedKey("c", "a"), low, 1, mayQueue).waited, repeated)
		is(t, "one for an ordinary key", n.request(n.key("c", "a", hourly(9)), 1), admitted)

		// The node holds its part for six heartbeats, and two fillings of a second.
		held := n.until(time.Minute, func() bool { return c.heardSupport.Skips == members(1) })
		if repeated {
			about(t, "the part is held for", held, 2900*time.Millisecond)
		} else {
			equal(t, "the part is held for", held, 0)
		}
	}
}

func TestAFarNodeAdmitsItsFractionOfItsSidesPart(t *testing.T) {
	n, _, c := weighted(t, far, withoutProtocol)
	c.die()
	equal(t, "admitted", n.burst(n.conservedKey("b", "a")), 400/2)
}

func TestARequestForAConservedKeyTravelsOnToTheNodeWithItsPart(t *testing.T) {
	n, b, c := weighted(t)
	k := n.conservedKey("c", "a")
	request := k.needing(1, 0)
	request.Forwarded = true
	b.post(request)
	one[wire.TokenRequest](c)

	credit := in(high, k.needing(0, 1000))
	credit.Forwarded = true
	b.ask(credit)
	equal(t, "the credit of the replica", one[wire.ClassState](b).Credit, 750)
}

func TestTheClassesOfAConservedKeyShareTheNodesPart(t *testing.T) {
	n, _, c := weighted(t)
	k := n.conservedKey("a", "b")
	c.die()
	between(t, "the lower class, of 400 tokens", n.burstIn(k, low), 279, 280)
	between(t, "the higher class", n.burstIn(k, high), 119, 121)
}

func TestThePartsOfAnOwnerThatHasLeftMoveAtOnce(t *testing.T) {
	n, _, c := weighted(t)
	k := n.conservedKey("c", "a")
	c.become(wire.Joining)
	equal(t, "the part, although a member still prefers that node", n.part(k), 1000)
	equal(t, "the members that the node skips", c.heardSupport.Skips, members(2))
}

func TestAMemberThatClaimsNoPartIsIdleInAMinority(t *testing.T) {
	n := quintet(t)
	n.peer("b").support.HasPart = false
	for _, name := range []string{"c", "d", "e"} {
		n.peer(name).die()
	}
	_, idle := n.IdleParts()
	equal(t, "idle members", fmt.Sprint(idle), "[b c d e]")
}

func TestADelayedHeartbeatDoesNotBringBackAnEarlierSupport(t *testing.T) {
	n, b, _ := weighted(t)
	b.support.HasPart = false
	b.beat()
	delayed := n.transit[0]
	n.transit, b.support.HasPart = nil, true
	n.run(heartbeat)
	delayed()
	equal(t, "the part", n.part(n.conservedKey("a", "b")), 1000)
}

func TestAStoppedMembersPartIsUsedOnlyWhileItIsStopped(t *testing.T) {
	n := quintet(t, func(p *peer) { p.support.Stopped = members(4) })
	n.divideEvenly()
	n.peer("e").die()
	equal(t, "the part, if this node has not seen the stop", n.part(n.conservedKey("a", "b")), 800)
}
