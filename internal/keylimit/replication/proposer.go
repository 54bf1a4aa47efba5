package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// roundTimeout is how long a round waits for votes, and how long a token request waits for a quorum
// to become available.
const roundTimeout = int64(1500 * time.Millisecond)

// outageAfter is how long a quorum must have been unavailable before token requests are refused
// without waiting. It is longer than the interruption that a startup or a membership change causes.
const outageAfter = int64(5 * time.Second)

// catchUpWait is the age up to which the request of a failed round waits for voters to catch up.
// It is below the time after which proxies give up on a check and admit the request.
const catchUpWait = int64(200 * time.Millisecond)

// proposer is the owner's role for strict limits: it runs a voting round before it grants tokens.
//
// The units of a counter shard are numbered. A round claims the numbers between the shard's old and
// new amounts. It succeeds when a quorum has recorded the new amount, and none of those voters had
// recorded any of the numbers before. So no number is granted twice, even if several nodes act as
// the owner. Votes also carry the key's other shards, so the proposer checks their sum against the
// limit too.
type proposer struct {
	*cluster
	voter    *voter
	counts   *count.Counts
	ordinary *count.Counts // the table of the limits that are not strict
	keys     map[uint64]*strictKey
	open     []*strictKey
	// quorumAt is the last tick at which a quorum was available for limits of any period.
	quorumAt int64

	missedWithin func(d int64) bool // see commander.missedWithin
	refreshes    []refresh
}

// strictKey is a strict key with pending token requests. It has at most one voting round at a time,
// which batches the queued requests.
type strictKey struct {
	id     uint64
	queue  []pendingRequest
	number uint64 // the current round, or 0 if there is none
	roster uint64
	ends   int64
	resume int64 // the end of the backoff after a failed round, or 0
	taken  count.Taken
	grants []granted
	tally  tally
	// disputed is set if a voter had recorded the round's units before the proposal reached it.
	disputed bool
	// earlyVoters have voted in this round before they had caught up.
	earlyVoters   []*peer
	reliableVotes int
}

type granted struct {
	pendingRequest
	tokens int64
}

// tally counts the votes of one round, by weight.
type tally struct{ all, catchingUp, caughtUp int }

func (t *tally) add(w wire.Weight) {
	t.all++
	switch w {
	case wire.CaughtUp:
		t.caughtUp++
	case wire.CatchingUp:
		t.catchingUp++
	}
}

// isQuorum reports whether the votes are from a majority of caught-up voters (those that have all
// earlier counts), or from all members. The second case lets a cluster serve while too few voters
// have caught up.
func (pr *proposer) isQuorum(t tally) bool {
	//mutant:majority-records set true
	return t.caughtUp >= pr.majority() || t.caughtUp+t.catchingUp == len(pr.members) && len(pr.members) > 0
}

// quorumAvailable predicts from the members' heartbeats whether a voting round for the rule would
// reach a quorum. Checking first matters because the units of a failed round stay counted against
// the key. With a nil rule, the quorum must hold for limits of any period.
func (pr *proposer) quorumAvailable(rule *count.Rule) bool {
	var t tally
	for _, p := range pr.peers {
		if !p.member {
			continue
		}
		wouldVote := p == pr.self || p.responds() && p.hello.Roster == pr.roster // a vote under another roster has no weight
		if wouldVote {
			t.add(pr.voteOf(p, rule))
		}
	}
	return pr.isQuorum(t)
}

// voteOf returns the weight that a member's vote has if the member records the proposal.
func (pr *proposer) voteOf(p *peer, rule *count.Rule) wire.Weight {
	return pr.voter.effectiveWeight(p, max(pr.voter.announcedWeight(p), wire.CatchingUp), rule)
}

func (pr *proposer) handleRequest(a pendingRequest) {
	if a.Debt == 0 || !pr.missedWithin(maxWait) || !pr.startRefresh(a) {
		pr.accept(a)
	}
}

// accept counts a token request's debt, and queues the request.
func (pr *proposer) accept(a pendingRequest) {
	if a.Debt > 0 {
		var k count.Key
		k.Open(pr.counts, pr.now, a.ID, &a.Rule)
		k.Take(a.Debt, count.TakeOptions{Exclusive: true})
		pr.announce(a.ID)
	}
	d := pr.keys[a.ID]
	if d == nil {
		d = &strictKey{id: a.ID}
		pr.keys[a.ID], pr.open = d, append(pr.open, d)
	}
	d.queue = append(d.queue, a)
	pr.process(d)
}

// process responds to the queued token requests that need no vote, and starts a round for the
// others.
func (pr *proposer) process(d *strictKey) {
	if d.number != 0 || len(d.queue) == 0 || pr.backsOff(d) || pr.isRefreshing(d.id) {
		return
	}
	d.resume = 0
	var k count.Key
	rule := d.queue[0].Rule
	possible := pr.quorumAvailable(&rule)
	k.Open(pr.counts, pr.now, d.id, &rule)
	var sum int64
	var validFor time.Duration
	d.queue = slices.DeleteFunc(d.queue, func(a pendingRequest) bool {
		switch {
		case a.Rule.Limit != rule.Limit && pr.now-a.arrived <= roundTimeout:
			return false // a different limit needs its own round
		//mutant:await-next-window set false
		case a.Need > 0 && pr.awaitsNextWindow(&k, &a):
			return false
		case a.Need == 0 || k.Remaining < a.Minimum:
			response := responseFor(&a, &k, 0, count.Taken{})
			pr.respond(&a, &response)
		case pr.now-a.arrived > roundTimeout || !possible && pr.now-pr.quorumAt > outageAfter:
			pr.respond(&a, &wire.TokenResponse{Cause: wire.Unreachable})
		case !possible || k.Remaining-sum < a.Minimum:
			return false
		default:
			n := min(a.Need, k.Remaining-sum)
			d.grants = append(d.grants, granted{a, n})
			sum = sum + n
			validFor = max(validFor, a.ValidFor)
		}
		return true
	})
	if sum > 0 {
		pr.propose(d, &k, sum, validFor)
	}
}

// awaitsNextWindow reports whether a key's fixed window ends before a vote could finish and its tokens
// reach the requester. The request is then decided in the next window (rule "await-next-window").
//
// A round that outlasts its window does more harm than to waste its tokens. Messages carry durations, so a
// copy of a shard expires later than the original, by the message's delay. The votes bring the expired shard
// back, the retry is counted in it, and that proposal extends the voters' copies again. The window would not
// end until the retries had used up the limit.
//
// A calendar window cannot be extended in this way (rule "window-by-calendar").
func (pr *proposer) awaitsNextWindow(k *count.Key, a *pendingRequest) bool {
	if a.Rule.Kind != count.Window || a.Rule.WindowLeft > 0 || !k.Started() {
		return false
	}
	// The wait must leave the request time for its round.
	left := int64(k.Reset())
	return left <= pr.slowestVote()+a.from.link.Distance() && pr.now+left+idleTick-a.arrived <= roundTimeout
}

// slowestVote returns the round trip to the most distant voter that is not demoted.
func (pr *proposer) slowestVote() (rtt int64) {
	for _, p := range pr.peers {
		if p.member && p != pr.self && p.hello.State != wire.Demoted {
			rtt = max(rtt, p.link.Distance())
		}
	}
	return rtt
}

// propose starts a voting round: it counts n units locally, and sends the resulting counter shard
// to all voters. It extends the units' validity by the round trip to the most distant voter, since
// they cannot be used before the vote ends.
func (pr *proposer) propose(d *strictKey, k *count.Key, n int64, validFor time.Duration) {
	voters := pr.otherMembers()
	var ok bool
	if d.taken, ok = k.Take(n, count.TakeOptions{Exclusive: true, ValidFor: validFor + time.Duration(pr.slowestVote())}); !ok {
		for i := range d.grants {
			pr.respond(&d.grants[i].pendingRequest, &wire.TokenResponse{Cause: wire.Full})
		}
		d.grants = nil
		pr.stats.Uncounted++
		return
	}
	d.number = pr.number()
	d.roster = pr.roster
	d.ends = pr.now + roundTimeout
	d.tally = tally{}
	d.disputed, d.earlyVoters, d.reliableVotes = false, nil, 0
	for _, v := range voters {
		v.transfer.noteProposal(d.number, v.accepts())
	}
	p := wire.Proposal{Round: d.number, Roster: pr.roster}
	p.Shard, _ = k.Copy(d.taken.Tag)
	p.Code(pr.begin(wire.KindProposal))
	pr.voter.broadcast(voters)
	pr.stats.Rounds++
	if pr.self.member {
		pr.addVote(d, pr.self, pr.voteOf(pr.self, &d.grants[0].Rule))
		pr.evaluate(d)
	}
}

func (pr *proposer) otherMembers() []*peer {
	return slices.DeleteFunc(slices.Clone(pr.peers), func(p *peer) bool { return !p.member || p == pr.self })
}

// handleVote merges the counter shards in a vote, and tallies the vote. If the voter's copy of the
// proposed shard was already higher than this round's starting amount, another round may have
// claimed the same units, so the vote does not count.
//
// If that copy has exactly the proposed amount, it may be this round's own claim, which reached the
// voter first in a transfer of counts. The round then continues, since failing would waste its units
// (rule "outvote-conflict"). That is safe even if there is a competing round: each voter supports
// only the first claim that it sees, so at most one of the two gets a quorum.
func (pr *proposer) handleVote(from *peer, v *wire.Vote) {
	d := pr.keys[v.ID]
	if d == nil || d.number != v.Round || d.number == 0 || !from.member {
		pr.handleRefreshVote(from, v)
		return
	}
	var recorded int64
	for _, shard := range v.Shards[:v.Len] {
		if shard.Tag == d.taken.Tag {
			recorded = shard.Used
		}
		if shard.TTL > 0 && !pr.counts.Merge(pr.now, shard, false) {
			v.Weight = wire.NoWeight
		}
	}
	//mutant:number-once set false
	if recorded > d.taken.From {
		//mutant:outvote-conflict set true
		if recorded != d.taken.Used {
			pr.fail(d)
			return
		}
		v.Weight = wire.NoWeight
		d.disputed = true
	}
	pr.addVote(d, from, pr.voter.effectiveWeight(from, v.Weight, &d.grants[0].Rule))
	pr.evaluate(d)
}

// evaluate grants the tokens of a round that has a quorum. It fails the round if the merged shards
// exceed the limit, the round has timed out, the roster has changed, or all members have voted without
// forming a quorum.
func (pr *proposer) evaluate(d *strictKey) {
	var k count.Key
	k.Open(pr.counts, pr.now, d.id, &d.grants[0].Rule)
	switch {
	//mutant:number-once/sum set false at 1
	case k.Remaining < 0 || pr.now >= d.ends || d.roster != pr.roster:
		pr.fail(d)
	case pr.isQuorum(d.tally):
		for i := range d.grants {
			g := &d.grants[i]
			response := responseFor(&g.pendingRequest, &k, g.tokens, d.taken)
			response.Used = 0 // omit the shard's amount, which a requester would forward to the key's next owner without a vote
			pr.respond(&g.pendingRequest, &response)
		}
		d.number, d.grants = 0, nil
		pr.process(d)
	case d.tally.all == len(pr.members) || pr.lostDispute(d):
		pr.fail(d)
	}
}

// lostDispute reports whether a disputed round is waiting only for unresponsive members. A new round
// may succeed without them.
func (pr *proposer) lostDispute(d *strictKey) bool {
	return d.disputed && d.tally.all >= pr.voter.countPeers(pr.members, func(p *peer) bool { return p.live && !p.silent })
}

// addVote tallies a member's vote.
func (pr *proposer) addVote(d *strictKey, from *peer, w wire.Weight) {
	d.tally.add(w)
	if pr.isReliable(from) {
		d.reliableVotes++
	}
	if w != wire.CaughtUp && !pr.hasCaughtUp(from) {
		d.earlyVoters = append(d.earlyVoters, from)
	}
}

func (pr *proposer) isReliable(p *peer) bool {
	return p == pr.self || p.responds() && p.hello.State != wire.Demoted
}

// hasCaughtUp reports whether a voter says that it has caught up under this node's roster.
func (pr *proposer) hasCaughtUp(p *peer) bool {
	sameRoster := p == pr.self || p.hello.Roster == pr.roster
	return sameRoster && pr.voter.announcedWeight(p) == wire.CaughtUp
}

// hasOutdatedVotes reports whether a round is waiting only for members that are unresponsive or demoted, because others
// voted before they had caught up with a new roster. Enough of those have caught up since for a new round to succeed.
func (pr *proposer) hasOutdatedVotes(d *strictKey) bool {
	if len(d.earlyVoters) == 0 || d.reliableVotes < pr.voter.countPeers(pr.members, pr.isReliable) {
		return false
	}
	return d.tally.caughtUp+countOf(d.earlyVoters, pr.hasCaughtUp) >= pr.majority()
}

// fail aborts a voting round, and queues its token requests again. The round's units stay counted,
// because a competing owner may have granted the same units. They are refunded only if this round
// created the counter shard.
func (pr *proposer) fail(d *strictKey) {
	if d.taken.From == 0 {
		rule := d.grants[0].Rule
		pr.refund(d.id, &rule, d.taken.Tag, d.taken.Used)
	} else {
		pr.noteStrictDoubt(d.id, &d.grants[0].Rule, d.taken.Used-d.taken.From)
	}
	for i := len(d.grants) - 1; i >= 0; i-- {
		d.queue = slices.Insert(d.queue, 0, d.grants[i].pendingRequest)
	}
	d.number = 0
	d.grants = nil
	d.resume = pr.now + busyTick
}

// backsOff reports whether a key's next round must wait because the last one failed. Each failure
// wastes units, so it waits for a tick, in which the cause, such as a membership change, can reach
// this node. It then waits briefly for members to catch up, because their transfers of counts could
// overtake the proposal while the round needs every vote.
func (pr *proposer) backsOff(d *strictKey) bool {
	catchesUp := func(p *peer) bool {
		if p == pr.self {
			return pr.voter.wantsTransfer()
		}
		if !p.member || !p.responds() {
			return false
		}
		return p.hello.WantsTransfer || p.hello.Roster != pr.roster // a change of its roster will make it catch up
	}
	if pr.now < d.resume {
		return true
	}
	lastRoundFailed := d.resume != 0
	return lastRoundFailed && pr.now-d.queue[0].arrived < catchUpWait && slices.ContainsFunc(pr.peers, catchesUp)
}

func (pr *proposer) refund(id uint64, rule *count.Rule, tag uint32, n int64) {
	var k count.Key
	k.Open(pr.counts, pr.now, id, rule)
	k.Refund(tag, n)
	if pr.inherits(id) { // another owner may be raising the same refund shard
		pr.noteStrictDoubt(id, rule, n)
	}
	pr.announce(id)
}

// announce sends a key's shards to all members after a change that needs no vote, namely a debt or
// a refund.
func (pr *proposer) announce(id uint64) {
	others := pr.otherMembers()
	shards := pr.counts.Find(id)
	for i := range shards {
		if shards[i].End() > pr.now {
			shard := count.CopyOf(pr.now, &shards[i])
			pr.begin(wire.KindStrictCopy).Copy(&shard)
			pr.voter.broadcast(others)
		}
	}
}

// restore merges a strict count from a snapshot, and reports whether the table had space. If the
// snapshot shows that the units of a voting round in progress were already used, that round fails,
// as it would after such a vote. The key's other shards need no check here, since evaluate sums all
// shards before it grants anything.
func (pr *proposer) restore(shard count.Copy) bool {
	merged := pr.counts.Merge(pr.now, shard, false)
	//mutant:number-once/restore set false
	if d := pr.keys[shard.ID]; d != nil && d.number != 0 && shard.Tag == d.taken.Tag && shard.Used > d.taken.From {
		pr.fail(d)
	}
	return merged
}

func (pr *proposer) tick() {
	if pr.quorumAvailable(nil) {
		pr.quorumAt = pr.now
	}
	pr.watchRefreshes()
	pr.open = slices.DeleteFunc(pr.open, func(d *strictKey) bool {
		if d.number != 0 && pr.shouldAbort(d) {
			pr.fail(d)
		}
		pr.process(d)
		done := d.number == 0 && len(d.queue) == 0
		if done {
			delete(pr.keys, d.id)
		}
		return done
	})
	// Only clear the dirty flags. Strict counts need no separate replication, because voting rounds
	// have already sent the changes.
	pr.counts.Changes(pr.now, pr.counts.Len()+1, func(count.Copy) {})
}

// shouldAbort reports whether the round in progress should wait for no more votes: it has timed out, its
// roster has been replaced, or only unreliable members have yet to vote, and a new round may succeed without them.
func (pr *proposer) shouldAbort(d *strictKey) bool {
	return pr.now >= d.ends || d.roster != pr.roster || pr.lostDispute(d) || pr.hasOutdatedVotes(d)
}
