package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// saveRecord completes a save of the node's record, and returns the record.
func (n *node) saveRecord() replication.PartRecord {
	record, _ := n.PartRecordToSave()
	n.PartRecordSaved(n.now, record)
	n.flush()
	return record
}

func TestHowManyPeersAStartingMemberOfFourMustMeetToClaimItsPart(t *testing.T) {
	for name, c := range map[string]struct {
		newCluster, hadPart, quick bool
		peers                      int
	}{
		"in a new cluster":              {newCluster: true},
		"a moment after a crash":        {hadPart: true, quick: true},
		"long after a crash":            {hadPart: true, peers: 2},
		"a moment after a stop":         {quick: true, peers: 2},
		"long after a stop, or no disk": {peers: 2},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, "a", "b", "c", "d")
			n.UsePartRecord(replication.PartRecord{HasPart: c.hadPart}, c.quick)
			n.SetParts(n.now, replication.Parts{Of: replication.Apportion(n.members, []int64{1, 1, 1, 1}), NewCluster: c.newCluster})
			k := key{1, bucket(1000, 1000*time.Hour)}
			is(t, "a request while the node tries to meet its peers", n.request(k, 1), waiting)
			n.run(2 * time.Second)
			equal(t, "has a part alone", n.sidePart() > 0, c.peers == 0)
			for i, name := range []string{"b", "c"} {
				p := n.connect(name)
				n.run(time.Second)
				equal(t, "claims it after meeting "+name, p.heardSupport.HasPart, i+1 >= c.peers)
			}
			for _, p := range n.peers {
				p.die()
			}
			n.run(3 * time.Second)
			equal(t, "keeps it alone", n.sidePart(), 250)
		})
	}
}

func TestAPeerThatStillListsTheStopDoesNotCountTowardsAClaim(t *testing.T) {
	n := newNode(t, "a", "b", "c")
	n.divideEvenly()
	b := n.connect("b", func(p *peer) { p.support.Stopped = members(0) })
	n.run(2 * time.Second)
	equal(t, "claims its part", b.heardSupport.HasPart, false)
	b.support.Stopped = members(2)
	n.run(2 * heartbeat)
	equal(t, "claims it once the peer lists only another stop", b.heardSupport.HasPart, true)
}

func TestOneOfTwoNodesInheritsThePartOfTheOther(t *testing.T) {
	n := settled(t, []string{"a", "b"})
	n.divideEvenly()
	k := n.conservedKey("a", "b")
	n.peer("b").become(wire.Guest)
	n.peer("b").die()
	equal(t, "after the stop", n.part(k), 1000)

	record := n.saveRecord()
	n.restart()
	n.UsePartRecord(record, true)
	n.divideEvenly()
	n.run(2 * time.Second)
	equal(t, "after a crash of the other node", n.part(k), 1000)
}

func TestAReturningMemberKeepsItsPartInUseWhileItsStopIsOnDisk(t *testing.T) {
	n, b, c := weighted(t)
	k := n.conservedKey("a", "b")
	b.support.Stopped = members(2)
	c.become(wire.Guest)
	b.announce()
	equal(t, "the record", fmt.Sprint(n.saveRecord()), "{true [c]}")

	c.hello.State, c.support.HasPart = wire.Joining, false
	c.restart()
	n.run(heartbeat)
	equal(t, "the stops that the node reports before it has saved", c.heardSupport.Stopped, members(2))
	equal(t, "its part", n.part(k), 1000)
	equal(t, "the next record", fmt.Sprint(n.saveRecord()), "{true []}")
	equal(t, "the stops that it reports then", c.heardSupport.Stopped, members())
	_, differs := n.PartRecordToSave()
	equal(t, "a further save is needed", differs, false)
}

func TestAStopIsAnnouncedOnlyOnceTheDiskHasLostThePart(t *testing.T) {
	n, b, _ := weighted(t)
	equal(t, "the record has the part", n.saveRecord().HasPart, true)
	n.Leave()
	n.run(time.Second)
	equal(t, "the state that the peers see", b.heard.State, wire.Demoted)
	equal(t, "has left", n.Left(), false)
	equal(t, "the next record has the part", n.saveRecord().HasPart, false)
	equal(t, "the state that they see then", b.heard.State, wire.Guest)
	equal(t, "has left before they can have heard that", n.Left(), false)
	n.run(time.Second)
	equal(t, "has left a moment later", n.Left(), true)
}

func TestANodeThatStopsAloneKeepsItsPart(t *testing.T) {
	n, b, c := weighted(t)
	n.saveRecord()
	b.die()
	c.die()
	n.Leave()
	n.run(time.Second)
	equal(t, "has left", n.Left(), true)
	equal(t, "the record has the part", n.saveRecord().HasPart, true)
}

func TestARemovedNodeSavesNoPart(t *testing.T) {
	n, _, _ := weighted(t)
	n.setMembers(slices.Clone(n.members[1:])...)
	equal(t, "the record has the part", n.saveRecord().HasPart, false)
}

func TestNothingIsSavedWithoutConservedLimits(t *testing.T) {
	n, b, _ := trio(t)
	n.SetParts(n.now, replication.Parts{})
	b.become(wire.Guest)
	_, differs := n.PartRecordToSave()
	equal(t, "a save is needed", differs, false)
}

func TestAStopIsHiddenWhileASaveOfThePartIsInProgress(t *testing.T) {
	n, b, _ := weighted(t)
	record, _ := n.PartRecordToSave()
	equal(t, "the record that is being saved has the part", record.HasPart, true)
	n.Leave()
	n.run(time.Second)
	equal(t, "the state that the peers see", b.heard.State, wire.Demoted)
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	n, _, _ := weighted(t)
	n.PartRecordToSave()
	_, differs := n.PartRecordToSave()
	equal(t, "a save is still needed", differs, true)
}

func TestAPartIsCountedOnceWhileItsMemberHasClaimedItAndIsStillListed(t *testing.T) {
	n, b, c := trio(t)
	n.SetParts(n.now, replication.Parts{Of: map[string]int64{"c": 100_000}, LongestFill: time.Second})
	k := n.conservedKey("a", "b")
	b.support.Stopped = members(2)
	c.become(wire.Guest)
	n.saveRecord()
	c.hello.State = wire.Serving
	c.restart()
	n.run(heartbeat)
	equal(t, "the part", n.part(k), 100)
}

// So does a node keep its base of a budget. It could otherwise not claim the part after its restart.
func TestAStoppingNodeKeepsItsPartIfFewerThanHalfOfTheMembersRun(t *testing.T) {
	for stops, keeps := range map[int]bool{2: false, 3: true, 4: true} {
		n := quintet(t)
		n.divideEvenly()
		for _, p := range n.peers[:stops] {
			p.become(wire.Guest)
			p.die()
		}
		n.Leave()
		n.run(time.Second)
		equal(t, fmt.Sprint("keeps its part after stops: ", stops), n.saveRecord().HasPart, keeps)
	}
}
