package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// sends sets what a peer says about its transfer of strict counts: whether that is done, and with which weight.
func sends(done bool, weight wire.Weight) func(*peer) {
	return func(p *peer) {
		p.hello.TransferDone, p.hello.TransferWeight = done, weight
		p.hello.Weight, p.hello.WasCaughtUp = weight, weight == wire.CaughtUp
	}
}

var (
	sentAll     = sends(true, wire.CaughtUp)
	sentItsOwn  = sends(true, wire.CatchingUp)
	sentNothing = sends(false, wire.CaughtUp)
	absent      = (*peer).disconnect
)

func guest(p *peer) { p.hello.State = wire.Guest }

// starting returns a node that has started two seconds ago, beside one peer for each option.
func starting(t *testing.T, peers ...func(*peer)) *node {
	n := newNode(t, []string{"a", "b", "c", "d", "e"}[:1+len(peers)]...)
	for i, option := range peers {
		n.connect(n.members[1+i], option)
	}
	n.run(2 * time.Second)
	return n
}

func TestAStartingNodeCatchesUpFromAMemberOfEveryMajorityOrFromAll(t *testing.T) {
	type scenario struct {
		peers    []func(*peer)
		caughtUp bool
	}
	of := func(caughtUp bool, peers ...func(*peer)) scenario { return scenario{peers, caughtUp} }
	each(t, map[string]scenario{
		"both of two peers":           of(true, sentAll, sentAll),
		"one of two":                  of(false, sentAll, sentNothing),
		"the other is absent":         of(false, sentAll, absent),
		"the other had other members": of(false, sentAll, func(p *peer) { p.hello.Roster++ }),
		"three of four":               of(true, sentAll, sentAll, sentAll, absent),
		"one of those is starting":    of(false, sentAll, sentAll, sentItsOwn, absent),
		"all are starting":            of(true, sentItsOwn, sentItsOwn),
		"one of those lacks counts":   of(false, sentItsOwn, sends(true, wire.NoWeight)),
	}, func(t *testing.T, s scenario) {
		n := starting(t, s.peers...)
		equal(t, "caught up", n.CaughtUp(), s.caughtUp)
		equal(t, "asks for counts", n.peer("b").heard.WantsTransfer, !s.caughtUp)
		equal(t, "ready", n.Ready(), s.caughtUp)
		n.run(1100 * time.Millisecond)
		equal(t, "ready after three seconds", n.Ready(), true)
	})
}

func TestAFirstStartWaitsForTheCountsOfLiveGuests(t *testing.T) {
	for _, dies := range []bool{false, true} {
		n := starting(t, sentNothing)
		former := n.connect("former", guest, sends(false, wire.NoWeight))
		n.run(time.Second)
		sentItsOwn(n.peer("b"))
		n.run(time.Second)
		equal(t, "caught up at first", n.CaughtUp(), false)
		former.hello.TransferDone = !dies
		former.announce()
		former.die()
		equal(t, "caught up", n.CaughtUp(), true)
	}
}

func TestInALargerClusterAStartingNodeLetsItsEarlierRoundsEndBeforeItAsks(t *testing.T) {
	for size, wait := range map[int]time.Duration{3: 0, 4: 1500 * time.Millisecond} {
		n := newNode(t, []string{"a", "b", "c", "d"}[:size]...)
		b := n.connect("b", sentNothing)
		about(t, "the wait", n.until(time.Minute, func() bool { return b.heard.WantsTransfer }), wait)
	}
}

func TestANonMemberNeitherCatchesUpNorVotesForItself(t *testing.T) {
	n := newNode(t, "b")
	b := n.connect("b")
	n.run(4 * time.Second)
	equal(t, "caught up", n.CaughtUp(), false)
	equal(t, "asks for counts", b.heard.WantsTransfer, false)
	equal(t, "reports a wait", !n.VoterStatus(n.now).CaughtUp, false)
	equal(t, "ready", n.Ready(), true)

	n.run(2 * time.Minute)
	request := key{1, strict(perSecond(9))}.needing(1, 0)
	request.Forwarded = true
	b.post(request)
	none[wire.TokenResponse](b)
}

func TestAfterARosterChangeANodeNeedsAMemberOfEveryEarlierMajority(t *testing.T) {
	first := replication.RosterOf("a", "b", "c")
	type scenario struct {
		done       bool
		caughtUpIn uint64 // the roster under which b had last caught up
		weight     wire.Weight
	}
	each(t, map[string]scenario{
		"b sends nothing":         {false, first, wire.NoWeight},
		"b had the former counts": {true, first, wire.CaughtUp},
		"b has the new ones":      {true, replication.RosterOf("a", "d", "e"), wire.CaughtUp},
		"b has restarted since":   {true, 0, wire.NoWeight},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t)
		c.die()
		n.setMembers("a", "d", "e")
		b.adopt(n.members...)
		b.hello.TransferDone, b.hello.TransferRoster = s.done, s.caughtUpIn
		n.run(2 * heartbeat)
		equal(t, "weight", b.heard.Weight, s.weight)
	})
}

func TestANodeThatHasNotCaughtUpVotesWithAllIfThoseHaveEveryEarlierCount(t *testing.T) {
	type scenario struct {
		members []string
		peers   func(*peer)
		weight  wire.Weight
	}
	each(t, map[string]scenario{
		"a former majority is among them": {[]string{"a", "b", "d"}, sentNothing, wire.CatchingUp},
		"it has restarted":                {[]string{"a", "b", "d"}, sends(false, wire.CatchingUp), wire.NoWeight},
		"all former members have sent":    {[]string{"a", "d"}, sentItsOwn, wire.CatchingUp},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		n.setMembers(s.members...)
		for _, p := range n.peers {
			p.adopt(s.members...)
			s.peers(p)
		}
		n.run(2 * heartbeat)
		equal(t, "weight", b.heard.Weight, s.weight)
		for _, p := range n.peers {
			p.hello.TransferDone = false
		}
		n.run(2 * heartbeat)
		equal(t, "weight after the peers have begun their transfers again", b.heard.Weight, s.weight)
	})
}

func TestANodeThatMissedARosterNeedsTheCountsOfBothEarlierOnes(t *testing.T) {
	n, b, c := trio(t)
	d := n.connect("d")
	n.setMembers("a", "d", "e")
	n.setMembers("a", "b", "f")
	b.adopt(n.members...)
	b.hello.TransferRoster = replication.RosterOf("a", "b", "c")
	c.die()
	equal(t, "caught up with the first roster's counts", n.CaughtUp(), false)
	d.adopt(n.members...)
	d.announce()
	equal(t, "caught up with both", n.CaughtUp(), true)
}

func TestANodeThatNeverCaughtUpVouchesForNoEarlierRoster(t *testing.T) {
	n := starting(t, sentNothing, absent)
	b := n.peer("b")
	n.setMembers("a", "b")
	b.adopt(n.members...)
	b.hello.TransferDone, b.hello.TransferWeight, b.hello.TransferRoster = true, wire.CatchingUp, replication.RosterOf("a", "b", "c")
	n.run(2 * heartbeat)
	equal(t, "weight", b.heard.Weight, wire.NoWeight)
}

func TestANewMemberNeedsOnlyTheRosterBeforeItsOwn(t *testing.T) {
	n := newNode(t, "x", "y", "z")
	n.setMembers("b")
	n.setMembers("a", "b", "c")
	n.connect("b", sentItsOwn).hello.TransferRoster = replication.RosterOf("b")
	n.run(time.Second)
	equal(t, "caught up", n.CaughtUp(), true)
}

func TestANodeThatDroppedACountWhileCatchingUpHasNoVoteUntilThatExpires(t *testing.T) {
	n := starting(t, sentNothing, sentNothing)
	b := n.peer("b")
	n.setTableSize(0)
	b.send(strictCopy{ID: 1, Tag: 2, Used: 1, TTL: 20 * time.Second}, strictCopy{ID: 3, Tag: 2, Used: 1, TTL: time.Second})
	n.setTableSize(100)
	for _, p := range n.peers {
		sentItsOwn(p)
	}
	n.run(heartbeat)
	equal(t, "the weight of a vote", b.propose(count.Copy{ID: 5, Tag: 2, TTL: time.Second}).Weight, wire.NoWeight)
	equal(t, "the status names the table", n.VoterStatus(n.now).TableFull, true)
	n.run(10 * time.Second)
	equal(t, "the weight of a vote for short periods", b.propose(count.Copy{ID: 5, Tag: 2, TTL: time.Second}).Weight, wire.CatchingUp)
	about(t, "the rest of the wait", n.until(time.Minute, n.CaughtUp), 9800*time.Millisecond)

	n.setTableSize(0)
	b.send(strictCopy{ID: 1, Tag: 2, Used: 1, TTL: time.Hour})
	equal(t, "the weight after a later drop", b.heard.Weight, wire.CaughtUp)
}

func TestAVoterThatCannotCatchUpCountsForThePeriodsThatItHasOutlived(t *testing.T) {
	n := starting(t, sentAll, absent)
	b := n.peer("b")
	serves := func() bool { return n.ServesStrict(n.now, 16*time.Second) }
	about(t, "the wait", n.until(time.Minute, serves), 16*time.Second+time.Second+6*time.Second-2*time.Second)
	o := n.request(n.key("a", "b", strict(perSecond(9))), 1)
	b.vote(wire.CaughtUp)
	is(t, "a request of a short period", o, admitted)

	// A calendar window is safe if the voter has run since it began, with an eighth to spare.
	for left, proposes := range map[time.Duration]bool{day + 3*time.Hour: true, day: false} {
		n.request(n.key("a", "b", count.Rule{Strict: true, Limit: 9, Period: day, WindowLeft: left}), 1)
		equal(t, "proposes", len(all[wire.Proposal](b)) > 0, proposes)
	}

	catchingUp(b)
	b.restart()
	equal(t, "serves once the other voter has restarted too", serves(), false)
}

func TestTheStatusOfAVoterNamesTheNodesThatBlockIt(t *testing.T) {
	type scenario struct {
		peers []func(*peer)
		want  replication.VoterStatus
	}
	of := func(want replication.VoterStatus, peers ...func(*peer)) scenario { return scenario{peers, want} }
	each(t, map[string]scenario{
		"caught up":          of(replication.VoterStatus{CaughtUp: true}, sentAll, sentAll),
		"no majority":        of(replication.VoterStatus{}, absent, absent),
		"of the same roster": of(replication.VoterStatus{}, func(p *peer) { p.hello.Roster++ }, absent),
		"a transfer runs":    of(replication.VoterStatus{}, sentNothing, absent),
		"others are enough":  of(replication.VoterStatus{}, sentAll, func(p *peer) { p.hello.TransferWeight = wire.NoWeight }),
		"blocked":            of(replication.VoterStatus{Blocked: true, Absent: []string{"c"}}, sentAll, absent),
		"at a first start":   of(replication.VoterStatus{Blocked: true, Absent: []string{"c"}, Fresh: true}, sentItsOwn, absent),
	}, func(t *testing.T, s scenario) {
		n := starting(t, s.peers...)
		equal(t, "status", fmt.Sprintf("%+v", n.VoterStatus(n.now)), fmt.Sprintf("%+v", s.want))
		equal(t, "a loss can be accepted", n.AcceptLoss(n.now), s.want.Blocked)
		equal(t, "caught up then", n.CaughtUp(), s.want.Blocked || s.want.CaughtUp)
	})
}

func TestAFormerMemberBlocksAVoterUnlessItHasSentItsCounts(t *testing.T) {
	n, b, c := trio(t)
	n.setMembers("a")
	b.adopt("a")
	sentItsOwn(b)
	b.announce()
	b.die()
	c.die()
	equal(t, "status", fmt.Sprintf("%+v", n.VoterStatus(n.now)), fmt.Sprintf("%+v", replication.VoterStatus{Blocked: true, Absent: []string{"c"}}))
}

func TestAVoterResumesByItselfOnlyAfterTheLongestPeriodAndAtLeast70Seconds(t *testing.T) {
	for longest, wait := range map[time.Duration]time.Duration{0: 70 * time.Second, 80 * time.Second: 91 * time.Second} {
		n := starting(t, sentAll, absent)
		n.skip(wait - 3*time.Second)
		equal(t, "resumes a second early", n.ResumeIfExpired(n.now, longest), false)
		n.run(2 * time.Second)
		equal(t, "resumes in time", n.ResumeIfExpired(n.now, longest), true)
		equal(t, "resumes again", n.ResumeIfExpired(n.now, longest), false)
	}
}

// Another copy of a shard may be higher, and would hide the units that this node adds to it.
func TestANodeCountsInNewShardsIfItsStrictCountsMayBeOutdated(t *testing.T) {
	type scenario struct {
		peers    []func(*peer)
		then     func(*node, key)
		newShard bool
	}
	restore := func(used int64) func(*node, key) {
		return func(n *node, k key) {
			n.Restore(n.now, replication.Saved{Copy: k.shard(ownersTag, used), Strict: true})
		}
	}
	healthy := []func(*peer){sentAll, sentAll}
	each(t, map[string]scenario{
		"it caught up from voters":   {peers: healthy, then: restore(3)},
		"all started from disks":     {peers: []func(*peer){sentItsOwn, sentItsOwn}, then: restore(3), newShard: true},
		"it is the only member":      {then: restore(3), newShard: true},
		"it restored a higher count": {peers: healthy, then: restore(4), newShard: true},
		"it accepted a loss":         {peers: []func(*peer){sentAll, absent}, then: func(n *node, _ key) { n.AcceptLoss(n.now) }, newShard: true},
		"it joined another lineage":  {peers: healthy, then: func(n *node, _ key) { n.NewLineage(n.now, n.members) }, newShard: true},
		"a roster changed": {peers: healthy, then: func(n *node, _ key) {
			n.setMembers("a", "b")
			for _, p := range n.peers {
				p.adopt(n.members...)
				sentItsOwn(p)
			}
		}},
	}, func(t *testing.T, s scenario) {
		n := starting(t, s.peers...)
		k := n.key("a", "", strict(hourly(9)))
		n.restartFrom([]replication.Saved{{Copy: k.shard(ownersTag, 3), Strict: true}})
		n.run(3 * time.Second)
		s.then(n, k)
		n.run(2 * heartbeat)
		n.correct(k, 1, ownersTag)
		equal(t, "has a new shard", n.Stats().StrictShards == 2, s.newShard)
	})
}

func TestAFounderVotesOnlyOnceItsGroupHasSentItsCountsOrStayedAway(t *testing.T) {
	type scenario struct {
		group []string
		peer  func(*peer)
		wait  time.Duration
	}
	each(t, map[string]scenario{
		"no group":            {[]string{"a"}, sentNothing, 0},
		"it sends its counts": {[]string{"a", "b"}, sentAll, 0},
		"it is still sending": {[]string{"a", "b"}, sentNothing, 6 * time.Second},
		"it stays away":       {[]string{"a", "b"}, absent, 4 * time.Second},
	}, func(t *testing.T, s scenario) {
		n := newNode(t, "a")
		n.AwaitGroup(n.now, s.group)
		n.connect("b", guest, s.peer)
		about(t, "the wait", n.until(6*time.Second, n.CaughtUp), s.wait)
	})
}

func TestAVoterIsBlockedOnlyWhileAMajorityIsLiveUnderItsRoster(t *testing.T) {
	each(t, map[string]func(*peer){
		"it has died": (*peer).die,
		"it has another roster": func(p *peer) {
			p.adopt("a", "b")
			p.announce()
		},
	}, func(t *testing.T, change func(*peer)) {
		n := starting(t, sentAll, absent)
		change(n.peer("b"))
		equal(t, "blocked", n.VoterStatus(n.now).Blocked, false)
	})
}

func TestAVoterThatAdoptsAnotherRosterMustOutliveAPeriodAgain(t *testing.T) {
	n := starting(t, sentItsOwn, absent)
	b := n.peer("b")
	n.run(8 * time.Second)
	equal(t, "serves", n.ServesStrict(n.now, time.Second), true)
	b.adopt("a", "b")
	b.announce()
	b.adopt(n.members...)
	b.announce()
	equal(t, "serves after the change", n.ServesStrict(n.now, time.Second), false)
}

func TestAShortOutageAfterALongHealthyTimeLetsStrictRequestsWait(t *testing.T) {
	n, b, c, k := voted(t)
	n.run(10 * time.Second)
	b.silence()
	c.silence()
	is(t, "the request", n.request(k, 1), waiting)
}

func TestAFounderDoesNotWaitForAMemberOfItsGroupThatHasGoneElsewhere(t *testing.T) {
	each(t, map[string]func(*peer){
		"it has died": (*peer).die,
		"it has another roster": func(p *peer) {
			p.adopt("b")
			p.hello.TransferDone = true
		},
	}, func(t *testing.T, change func(*peer)) {
		n := newNode(t, "a")
		n.AwaitGroup(n.now, []string{"b"})
		b := n.connect("b", guest, sentNothing)
		n.run(time.Second)
		change(b)
		n.run(4 * time.Second)
		o := n.request(key{1, strict(hourly(9))}, 1)
		is(t, "a request", o, admitted)
	})
}
