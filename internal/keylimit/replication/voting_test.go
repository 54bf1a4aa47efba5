package replication_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// vote responds to the only proposal that the peer has received. shards are those that it had before.
func (p *peer) vote(weight wire.Weight, shards ...count.Copy) wire.Proposal {
	p.n.t.Helper()
	proposal := one[wire.Proposal](p)
	p.voteOn(proposal, weight, shards...)
	return proposal
}

func (p *peer) voteOn(proposal wire.Proposal, weight wire.Weight, shards ...count.Copy) {
	v := wire.Vote{Round: proposal.Round, ID: proposal.Shard.ID, Weight: weight, Len: int64(len(shards))}
	copy(v.Shards[:], shards)
	p.send(v)
}

// voted returns a strict key of the node with a limit of 10, of which the voters have recorded 3.
func voted(t *testing.T, options ...func(*peer)) (n *node, b, c *peer, k key) {
	n, b, c = trio(t, options...)
	k = n.key("a", "b", strict(hourly(10)))
	b.send(strictCopy(k.shard(ownersTag, 3)))
	return n, b, c, k
}

func catchingUp(p *peer) { p.hello.Weight = wire.CatchingUp }

func TestAStrictRequestNeedsAMajorityOfCaughtUpVotersOrAllVoters(t *testing.T) {
	type scenario struct {
		announced wire.Weight
		votes     []wire.Weight
		want      string
	}
	each(t, map[string]scenario{
		"no vote":                  {wire.CaughtUp, nil, waiting},
		"a caught-up voter":        {wire.CaughtUp, []wire.Weight{wire.CaughtUp}, admitted},
		"one that is catching up":  {wire.CatchingUp, []wire.Weight{wire.CatchingUp}, waiting},
		"two such voters":          {wire.CatchingUp, []wire.Weight{wire.CatchingUp, wire.CatchingUp}, admitted},
		"one that has caught up":   {wire.CaughtUp, []wire.Weight{wire.CatchingUp}, waiting},
		"votes without any weight": {wire.CaughtUp, []wire.Weight{wire.NoWeight, wire.NoWeight}, waiting},
	}, func(t *testing.T, s scenario) {
		n, _, _, k := voted(t, func(p *peer) { p.hello.Weight = s.announced })
		o := n.request(k, 2)
		for i, weight := range s.votes {
			equal(t, "the proposed amount", n.peers[i].vote(weight).Shard.Used, 5)
		}
		is(t, "the request", o, s.want)
	})
}

func TestOnlyAMembersVoteOnTheCurrentRoundCounts(t *testing.T) {
	n, b, _, k := voted(t)
	guest := n.connect("guest", func(p *peer) { p.hello.State = wire.Guest })
	n.run(time.Second)
	o := n.request(k, 1)
	none[wire.Proposal](guest)
	proposal := one[wire.Proposal](b)
	guest.voteOn(proposal, wire.CaughtUp)
	b.voteOn(wire.Proposal{Round: proposal.Round + 1, Shard: proposal.Shard}, wire.CaughtUp)
	is(t, "the request", o, waiting)
	b.voteOn(proposal, wire.CaughtUp)
	b.voteOn(wire.Proposal{Shard: proposal.Shard}, wire.CaughtUp)
	is(t, "the request", o, admitted)
}

func TestAVoteWithOtherUnitsDecidesTheRound(t *testing.T) {
	type scenario struct {
		tag       uint32
		used      int64
		expired   bool
		tableSize int
		want      string
		retried   int64 // the amount of the next proposal
		counted   int64 // the 3 earlier units, 2 for each round, and those of another shard that is stored
	}
	each(t, map[string]scenario{
		"the same earlier units":   {tag: ownersTag, used: 3, want: admitted, counted: 5},
		"a number is taken":        {tag: ownersTag, used: 4, want: waiting, retried: 7, counted: 7},
		"only this round's claim":  {tag: ownersTag, used: 5, want: waiting, counted: 5},
		"another shard that fits":  {tag: 2, used: 5, want: admitted, counted: 10},
		"one that does not":        {tag: 2, used: 6, want: refused, counted: 11},
		"one that has expired":     {tag: ownersTag, used: 3, expired: true, want: admitted, counted: 5},
		"one that cannot be saved": {tag: 2, used: 1, tableSize: 1, want: waiting, counted: 5},
	}, func(t *testing.T, s scenario) {
		n, b, _, k := voted(t)
		n.setTableSize(cmp.Or(s.tableSize, 100))
		o, shard := n.request(k, 2), k.shard(s.tag, s.used)
		n.run(tick)
		if s.expired {
			shard.TTL = 0
		}
		b.vote(wire.CaughtUp, shard)
		n.run(2 * tick)
		is(t, "the request", o, s.want)
		var retried int64
		for _, p := range all[wire.Proposal](b) {
			retried = p.Shard.Used
		}
		equal(t, "the next proposal", retried, s.retried)
		equal(t, "used", n.used(k), s.counted)
	})
}

func TestADisputedRoundGoesOnWithTheVotersThatRespond(t *testing.T) {
	for _, responds := range []bool{true, false} {
		n, b, c, k := voted(t)
		c.mute = !responds
		o := n.request(k, 2)
		b.vote(wire.CaughtUp, k.shard(ownersTag, 5))
		n.run(untilSilent)
		if responds {
			c.vote(wire.CaughtUp, k.shard(ownersTag, 3))
		} else {
			b.vote(wire.CaughtUp, k.shard(ownersTag, 5))
		}
		is(t, "the request", o, admitted)
	}
}

func TestARoundIsRepeatedIfItCannotSucceed(t *testing.T) {
	each(t, map[string]func(n *node, k key){
		"all have voted without a quorum": func(n *node, _ key) {
			for _, p := range n.peers {
				p.voteOn(p.inbox[0].(wire.Proposal), wire.NoWeight)
			}
		},
		"the roster has changed": func(n *node, _ key) {
			n.peer("b").adopt("a", "b")
			n.peer("b").announce()
			n.setMembers("a", "b")
		},
		"a snapshot has one of its numbers": func(n *node, k key) {
			n.Restore(n.now, replication.Saved{Copy: k.shard(ownersTag, 4), Strict: true})
		},
	}, func(t *testing.T, spoil func(*node, key)) {
		n, b, _, k := voted(t)
		o := n.request(k, 2)
		spoil(n, k)
		b.vote(wire.CaughtUp)
		is(t, "the request after a vote on the spoiled round", o, waiting)
		n.run(6 * tick)
		b.vote(wire.CaughtUp)
		is(t, "the request", o, admitted)
		equal(t, "used, with the units of the failed round", n.used(k), 7)
	})
}

func TestASnapshotWithoutTheNumbersOfARoundDoesNotFailIt(t *testing.T) {
	n, b, _, k := voted(t)
	o := n.request(k, 2)
	n.Restore(n.now, replication.Saved{Copy: k.shard(ownersTag, 3), Strict: true})
	n.Restore(n.now, replication.Saved{Copy: k.shard(2, 4), Strict: true})
	b.vote(wire.CaughtUp)
	is(t, "the request", o, admitted)
	n.Restore(n.now, replication.Saved{Copy: k.shard(ownersTag, 6), Strict: true})
	equal(t, "used", n.used(k), 10)
}

func TestARoundWithoutVotesIsRefusedAndRefundedIfItCreatedItsShard(t *testing.T) {
	n, b, _, k := voted(t)
	fresh := k.beside(1, k.Rule)
	requests := []*outcome{n.request(k, 2), n.request(fresh, 2)}
	about(t, "the wait", n.until(time.Minute, func() bool { return requests[1].verdicts > 0 }), 1500*time.Millisecond)
	equal(t, "causes", [2]wire.Cause{requests[0].Cause, requests[1].Cause}, [2]wire.Cause{wire.Unreachable, wire.Unreachable})
	equal(t, "used", [2]int64{n.used(k), n.used(fresh)}, [2]int64{5, 0})

	b.inbox = nil
	o := n.request(k, 2)
	n.pause(1500 * time.Millisecond)
	b.vote(wire.CaughtUp)
	equal(t, "a vote after the round's end admits", o.OK, false)
}

func TestAFailedRoundWaitsBrieflyForVotersThatAreCatchingUp(t *testing.T) {
	type scenario struct {
		change func(*peer)
		wait   time.Duration
	}
	wants := func(p *peer) { p.hello.WantsTransfer = true }
	each(t, map[string]scenario{
		"none is":              {func(*peer) {}, tick},
		"one wants the counts": {wants, heartbeat},
		"one lacks the roster": {func(p *peer) { p.hello.Roster++ }, heartbeat},
		"one that is silent": {func(p *peer) {
			wants(p)
			p.announce()
			p.silence()
		}, tick},
		"one that is dead": {func(p *peer) {
			wants(p)
			p.announce()
			p.die()
		}, tick},
		"one that is a guest": {func(p *peer) {
			p.n.connect("guest", func(p *peer) { p.hello = wire.Hello{} })
			p.n.run(time.Second)
		}, tick},
	}, func(t *testing.T, s scenario) {
		n, b, c, k := voted(t)
		s.change(c)
		c.announce()
		n.request(k, 2)
		b.vote(wire.CaughtUp, k.shard(ownersTag, 4))
		between(t, "the wait", n.until(time.Second, func() bool { return has[wire.Proposal](b) }), s.wait, s.wait+tick)
	})
}

func TestRequestsThatArriveDuringARoundShareTheNext(t *testing.T) {
	n, b, c, k := voted(t)
	raised := key{k.ID, strict(hourly(20))}
	for _, request := range []wire.TokenRequest{k.needing(1, 0), k.needing(2, 0), raised.needing(1, 0), k.needing(5, 0), k.needing(3, 0)} {
		c.post(request)
	}
	var amounts, tokens []int64
	for has[wire.Proposal](b) && len(amounts) < 9 {
		amounts = append(amounts, b.vote(wire.CaughtUp).Shard.Used)
	}
	n.run(tick)
	for _, r := range all[wire.TokenResponse](c) {
		tokens = append(tokens, r.Tokens)
		equal(t, "the amount that a requester could pass on without a vote", r.Used, 0)
	}
	equal(t, "the proposed amounts", fmt.Sprint(amounts), "[4 9 10]")
	equal(t, "the grants", fmt.Sprint(tokens), "[1 2 3 1 0]")
}

func TestAStrictGrantStaysValidForTheSlowestVoteAndTheSlowestRequester(t *testing.T) {
	n, b, c := trio(t, far)
	k := n.key("a", "b", strict(sliding(count.Rule{Limit: 9, Period: time.Second})))
	request := k.needing(1, 0)
	request.ValidFor = 300 * time.Millisecond
	c.post(request)
	b.vote(wire.CaughtUp)
	equal(t, "validity", one[wire.TokenResponse](c).ValidFor, request.ValidFor+farRoundTrip)
}

func TestAStrictDebtOrCheckNeedsNoVote(t *testing.T) {
	n, b, c, k := voted(t)
	equal(t, "remaining after a check", c.ask(k.needing(0, 0)).Remaining, 7)
	none[strictCopy](b)
	equal(t, "remaining after a debt", c.ask(k.owing(4)).Remaining, 3)
	equal(t, "the voters' copy", one[strictCopy](b).Used, 7)
	equal(t, "the tokens for a request that does not fit", c.ask(k.needing(4, 0)).Tokens, 0)
	none[wire.Proposal](b)
	rest, reset := n.Recorded(n.now, k.costing(0))
	equal(t, "recorded", fmt.Sprint(rest, reset), "3 1h0m0s")

	n.setTableSize(1)
	equal(t, "the cause for a new key in a full table", n.request(k.beside(1, k.Rule), 1).Cause, wire.Full)
}

func TestNoRoundBeginsWithoutAQuorumOfHeartbeats(t *testing.T) {
	each(t, map[string]func(*peer){
		"silent":         (*peer).silence,
		"catching up":    catchingUp,
		"another roster": func(p *peer) { p.hello.Roster++ },
		"a guest in its place": func(p *peer) {
			p.hello.Roster++
			p.n.connect("guest", func(p *peer) { p.hello.State = wire.Guest })
		},
	}, func(t *testing.T, change func(*peer)) {
		n, b, c, k := voted(t)
		c.die()
		change(b)
		b.announce()
		n.run(2 * heartbeat)
		equal(t, "serves", n.Stats().StrictServes, false)
		o := n.request(k, 1)
		is(t, "a request early in the outage", o, waiting)
		n.run(5 * time.Second)
		equal(t, "its cause", o.Cause, wire.Unreachable)
		equal(t, "the cause of a later one, at once", n.request(k, 1).Cause, wire.Unreachable)
		equal(t, "used", n.used(k), 3)
	})
}

func TestAMinorityRefusesAStrictRequestAtOnceUnlessItIsStarting(t *testing.T) {
	n := newNode(t, "a", "b", "c")
	k := key{1, strict(hourly(9))}
	is(t, "at the start", n.request(k, 1), waiting)
	n.run(untilDead)
	equal(t, "later", n.request(k, 1).Verdict, replication.Unanswered())
}

func TestAStrictRequestAtTheEndOfAWindowIsDecidedInTheNext(t *testing.T) {
	type scenario struct {
		rule      count.Rule
		roundTrip time.Duration
		left      time.Duration
		check     bool
		waits     bool
	}
	each(t, map[string]scenario{
		"before the tokens could arrive": {rule: hourly(9), roundTrip: farRoundTrip, left: 2 * farRoundTrip, waits: true},
		"after that":                     {rule: hourly(9), roundTrip: farRoundTrip, left: 2*farRoundTrip + tick},
		"a check":                        {rule: hourly(9), roundTrip: farRoundTrip, left: tick, check: true},
		"a sliding window":               {rule: sliding(hourly(9)), roundTrip: farRoundTrip, left: tick},
		"a calendar window":              {rule: count.Rule{Limit: 9, Period: day, WindowLeft: tick}, roundTrip: farRoundTrip, left: tick},
		"no window has begun":            {rule: count.Rule{Limit: 9, Period: tick}, roundTrip: farRoundTrip},
		"the wait would time it out":     {rule: hourly(9), roundTrip: 800 * time.Millisecond, left: 1500 * time.Millisecond},
	}, func(t *testing.T, s scenario) {
		n, b, c := trio(t, func(p *peer) { p.roundTrip = s.roundTrip })
		k := n.key("a", "b", strict(s.rule))
		b.send(strictCopy{ID: k.ID, Tag: ownersTag, Used: 1, TTL: s.left})
		request := k.needing(1, 0)
		if s.check {
			request.Need = 0
		}
		c.post(request)
		equal(t, "waits", !has[wire.Proposal](b) && !has[wire.TokenResponse](c), s.waits)
	})
}

func TestAfterAPauseAStrictDebtIsAddedToWhatAMajorityHas(t *testing.T) {
	n := quintet(t)
	k, b, c := n.key("a", "b", strict(hourly(20))), n.peer("b"), n.peer("c")
	guest := n.connect("guest", func(p *peer) { p.hello.State = wire.Guest })
	b.send(strictCopy(k.shard(ownersTag, 3)))
	n.run(time.Second)
	n.pause(300 * time.Millisecond)
	n.run(2 * time.Second)
	c.ask(k.needing(0, 0))
	c.ask(k.beside(1, k.Rule).owing(1))
	c.post(k.owing(2))
	c.post(k.needing(0, 0))
	none[wire.TokenResponse](c)

	n.run(10 * tick)
	reads := all[wire.Proposal](b)
	between(t, "reads in 100 ms", len(reads), 2, 3)
	equal(t, "a read claims no units", reads[0].Shard.Used, 3)
	b.voteOn(reads[0], wire.CaughtUp, k.shard(ownersTag, 10))
	b.voteOn(reads[0], wire.CaughtUp, count.Copy{Tag: ownersTag})
	guest.voteOn(reads[0], wire.CaughtUp)
	c.voteOn(wire.Proposal{Round: reads[0].Round + 1, Shard: reads[0].Shard}, wire.CaughtUp)
	c.voteOn(wire.Proposal{Round: reads[0].Round, Shard: k.beside(1, k.Rule).shard(2, 1)}, wire.CaughtUp)
	none[wire.TokenResponse](c)
	c.voteOn(reads[0], wire.CaughtUp, count.Copy{Tag: ownersTag})
	equal(t, "responses", len(all[wire.TokenResponse](c)), 2)
	equal(t, "used", n.used(k), 12)

	c.post(k.owing(1))
	about(t, "the wait without votes", n.until(time.Minute, func() bool { return has[wire.TokenResponse](c) }), 750*time.Millisecond)
}

func TestAStrictDebtIsReadFirstOnlyAfterTheNodeHasReturned(t *testing.T) {
	n, b, c, k := voted(t)
	b.silence()
	c.silence()
	n.correct(k, 1, ownersTag)
	equal(t, "used during a partition", n.used(k), 4)
	b.reconnect()
	n.correct(k, 1, ownersTag)
	equal(t, "used just after it", n.used(k), 4)

	n, k = lone(t, strict(hourly(9)))
	n.request(k, 1)
	n.pause(time.Second)
	n.correct(k, 1, ownersTag)
	equal(t, "used after the pause of an only member", n.used(k), 2)
}

func (p *peer) propose(shard count.Copy) wire.Vote {
	p.n.t.Helper()
	p.send(wire.Proposal{Round: 1, Roster: p.hello.Roster, Shard: shard})
	return one[wire.Vote](p)
}

func TestAVoteHasTheKeysEarlierShardsWithoutTheirRefunds(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", strict(hourly(99)))
	ending := k.shard(12, 1)
	ending.TTL = tick
	for _, shard := range []count.Copy{k.shard(2, 5), k.shard(3, 1), k.shard(4, 7), k.shard(5, 7), k.shard(6, 2), k.shard(7, 2), ending} {
		b.send(strictCopy(shard))
	}
	b.send(strictCopy{ID: k.ID, Tag: 2}) // a deletion must not erase a strict count
	n.run(tick)
	v := b.propose(k.shard(6, 3))
	got := map[uint32]int64{}
	for _, shard := range v.Shards[:v.Len] {
		got[shard.Tag] = shard.Used
	}
	equal(t, "shards, but for a fully refunded one that is not proposed", fmt.Sprint(got), "map[2:5 6:2]")
	equal(t, "weight", v.Weight, wire.CaughtUp)
	equal(t, "used", n.used(k), 5)
}

func TestAVoteHasNoWeightUnlessItIsCompleteAndRecorded(t *testing.T) {
	each(t, map[string]func(*node, *peer, *count.Copy){
		"another roster":   func(_ *node, b *peer, _ *count.Copy) { b.hello.Roster++ },
		"an expired shard": func(_ *node, _ *peer, shard *count.Copy) { shard.TTL = 0 },
		"a full table":     func(n *node, _ *peer, _ *count.Copy) { n.setTableSize(0) },
		"too many shards": func(_ *node, b *peer, shard *count.Copy) {
			for range wire.MaxVoteShards + 1 {
				b.send(strictCopy(*shard))
				shard.Tag += 2
			}
		},
	}, func(t *testing.T, change func(*node, *peer, *count.Copy)) {
		n, b, _ := trio(t)
		shard := n.key("b", "c", strict(hourly(99))).shard(2, 1)
		change(n, b, &shard)
		equal(t, "weight", b.propose(shard).Weight, wire.NoWeight)
	})
}
