package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// report sends a heartbeat that lists the members with these indexes as late.
func (p *peer) report(indexes ...int) {
	p.reliability.Late = members(indexes...)
	p.announce()
}

func (p *peer) demote() {
	p.reliability.Demotes = true
	p.announce()
	p.reliability.Demotes = false
}

func TestAHealthyClusterSendsNoReports(t *testing.T) {
	_, b, _ := trio(t)
	equal(t, "the report", b.heardReliability, wire.Reliability{})
}

func TestALostPeerIsDemotedOnceItsLinksToAMajorityHaveFailed(t *testing.T) {
	n, b, c := trio(t)
	c.die()
	equal(t, "the report", b.heardReliability, wire.Reliability{Late: members(2)})
	c.reconnect()
	equal(t, "demoted while its other link works", c.heardReliability.Demotes, false)
	b.report(2)
	n.run(heartbeat)
	equal(t, "demoted once that has failed too", c.heardReliability.Demotes, true)
	equal(t, "the healthy peer is demoted", b.heardReliability.Demotes, false)
	n.run(11 * time.Second)
	equal(t, "the report some time later", c.heardReliability, wire.Reliability{})
}

func TestAPeersOwnReportCanDemoteOnlyItself(t *testing.T) {
	n, b, c := trio(t)
	c.report(0, 1)
	n.run(heartbeat)
	equal(t, "that peer is demoted", c.heardReliability.Demotes, true)
	equal(t, "the other is", b.heardReliability.Demotes, false)

	c.adopt("a", "b", "c", "d")
	c.report(0, 1)
	n.run(heartbeat)
	equal(t, "it is demoted for a report under another roster", c.heardReliability.Demotes, false)
}

// Otherwise two such nodes would each demote the other, give way, and begin again with every hello.
func TestANodeWithFailedLinksDemotesNobodyAfterAChangeOfTheRoster(t *testing.T) {
	n := settled(t, []string{"a", "b", "c", "d"})
	b, c := n.peer("b"), n.peer("c")
	for _, p := range []*peer{b, c} {
		p.die()
		p.reconnect()
	}
	n.setMembers("a", "b", "c")
	b.adopt("a", "b", "c")
	c.adopt("a", "b", "c")
	c.report(0, 1)
	n.run(heartbeat)
	equal(t, "the report", c.heardReliability, wire.Reliability{Late: members(1, 2)})
}

func TestRuleUnreliableOwnsNothing_OnlyALiveMajorityDemotes(t *testing.T) {
	n := quintet(t)
	n.peer("b").become(wire.Guest)
	n.peer("c").become(wire.Guest)
	n.peer("b").die()
	n.peer("c").die()
	e := n.peer("e")
	e.report(0, 1, 2, 3)
	n.run(heartbeat)
	if e.heardReliability.Demotes {
		t.Error(`checker "demotion" objects at a peak of 0 ppm: two of five nodes demote a third`)
	}
}

func TestARemovedNodeThatReturnsIsDemoted(t *testing.T) {
	n := quintet(t)
	e := n.peer("e")
	e.die()
	n.setMembers("a", "b", "c", "d")
	e.reconnect()
	n.run(2 * heartbeat)
	equal(t, "demoted", e.heardReliability.Demotes, true)
}

func TestADemotedNodeOwnsNothingAndSendsItsCounts(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", hourly(9))
	n.request(k, 3)
	n.run(time.Second)
	none[plainCopy](c)
	b.demote()
	equal(t, "its state", c.heard.State, wire.Demoted)
	equal(t, "the key's nodes", n.Holders(k.ID), [2]string{"b", "c"})
	equal(t, "the count at the new replica", one[plainCopy](c).Used, 3)
	equal(t, "the new owner has the write right", has[right](b), true)

	n.run(59 * time.Second)
	equal(t, "its state within a minute", c.heard.State, wire.Demoted)
	n.run(2 * time.Second)
	equal(t, "its state after that", c.heard.State, wire.Serving)
}

func TestADemotedPeerDelaysNoJoinAndNoLeave(t *testing.T) {
	n := newNode(t, "a", "b", "c")
	n.connect("b")
	c := n.connect("c", func(p *peer) { p.hello.State, p.hello.HandedOver = wire.Demoted, false })
	n.run(time.Second)
	equal(t, "the state after a start", n.Stats().State, wire.Serving)
	c.congest(1)
	n.Leave()
	n.run(11 * tick)
	equal(t, "the state after a leave", n.Stats().State, wire.Guest)
}

func TestABusyLinkToADemotedPeerPostponesNoCopies(t *testing.T) {
	n, b, c := trio(t, far)
	c.become(wire.Demoted)
	c.congest(200)
	n.request(n.key("a", "b", hourly(9)), 1)
	n.run(150 * time.Millisecond)
	equal(t, "the replica has a copy", has[plainCopy](b), true)
}

// Otherwise the fractions of all requesters could add up to more than the key has left.
func TestADemotedPeerCountsInTheFractionThatADistantNodeAdmitsAtOnce(t *testing.T) {
	n := quintet(t, far, withoutProtocol)
	n.peer("d").become(wire.Demoted)
	n.peer("e").become(wire.Demoted)
	equal(t, "admitted of 100", n.burst(n.key("b", "", hourly(100))), 20)
}

func TestAReplicaPassesADemotedNodesRetryOnToTheOwner(t *testing.T) {
	n, b, c := trio(t)
	c.become(wire.Demoted)
	retry := n.key("b", "a", hourly(9)).needing(1, 0)
	retry.Forwarded = true
	c.post(retry)
	equal(t, "the owner has the request", has[wire.TokenRequest](b), true)
	none[wire.TokenResponse](c)
}

func TestADemotedNodeThatIsCutOffAgainWaitsBeforeItUsesItsPart(t *testing.T) {
	n, b, c := weighted(t)
	k := n.conservedKey("a", "b")
	cutOff := func() {
		b.disconnect()
		c.die()
	}
	b.demote()
	cutOff()
	equal(t, "its part after the first cut", n.part(k), 100)
	b.reconnect()
	c.reconnect()
	cutOff()
	equal(t, "just after the second", n.part(k), 0)
	n.run(4 * time.Second)
	equal(t, "once its bucket could have filled twice", n.part(k), 100)
}

func TestAPeerIsDemotedOnlyOnceAnEarlierDemotionHasEnded(t *testing.T) {
	n := settled(t, []string{"a", "b", "c", "d"})
	b, d := n.peer("b"), n.peer("d")
	b.become(wire.Demoted)
	d.report(0, 1, 2)
	n.run(heartbeat)
	equal(t, "demoted beside the other", d.heardReliability.Demotes, false)
	b.become(wire.Joining)
	n.run(heartbeat)
	equal(t, "demoted afterwards", d.heardReliability.Demotes, true)
}

func TestANewMemberThatIsOnTimeIsNotDemoted(t *testing.T) {
	n, _, _ := trio(t)
	added := n.connect("d")
	n.run(time.Second)
	equal(t, "demoted", added.heardReliability.Demotes, false)
}

func TestADemotedNodeCanLeave(t *testing.T) {
	n, b, _ := trio(t)
	b.demote()
	n.Leave()
	n.run(time.Second)
	equal(t, "has left", n.Left(), true)
}

func TestANodeWithoutPartsStepsDownOnlyForAMemberThatCanAdmit(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*peer)
		stepsDown bool
	}{
		"serves":             {func(*peer) {}, true},
		"joins":              {func(p *peer) { p.hello.State = wire.Joining }, true},
		"is demoted":         {func(p *peer) { p.hello.State = wire.Demoted }, true},
		"hands over":         {func(p *peer) { p.hello.State = wire.Leaving }, false},
		"hides its stop":     {func(p *peer) { p.hello.State, p.support.HasPart = wire.Demoted, false }, false},
		"lacks its part too": {func(p *peer) { p.reliability.LacksParts = true }, false},
		"is dead":            {(*peer).die, false},
	} {
		n, b, other := weighted(t)
		other.die()
		c.change(b)
		b.announce()
		n.SetParts(n.now, replication.Parts{LongestFill: time.Second})
		equal(t, "beside a member that "+name, n.Stats().State == wire.Demoted, c.stepsDown)
	}
}

// A node of the last release does not step down by itself, so its peers must report it.
func TestAPeerWithoutPartsIsReportedOnlyWhileItOwnsKeys(t *testing.T) {
	for state, want := range map[wire.State]wire.Reliability{wire.Serving: {Late: members(2)}, wire.Demoted: {}} {
		n, b, c := trio(t)
		c.reliability.LacksParts = true
		c.become(state)
		n.run(heartbeat)
		equal(t, fmt.Sprint("the report about a peer in state ", state), b.heardReliability, want)
	}
}
