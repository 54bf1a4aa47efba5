package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// voter is this node as a voter on strict counts.
//
// # Model
//
// A strict count is a replicated counter with majority quorums, and without a leader or a log. Any
// node may propose an increment (rounds.go). Each voter records it and answers with what it had of
// the key, so one round trip is both the read and the write. The proposal commits when a quorum has
// answered and the sum still fits the limit.
//
// That is safe because two majorities share a voter, who shows the earlier count to the later
// round. But votes are kept in memory, and the set of voters (the roster) changes. So the shared
// voter may have restarted, or there may be none. As in the recovery protocol of Viewstamped
// Replication (Liskov and Cowling 2012, section 4.3), a voter therefore does not count towards a
// majority until it has caught up. The code calls such a voter "whole".
//
// # Invariants
//
//  1. Every committed count that has not expired is held by some voter of every majority of
//     caught-up voters. A caught-up voter need not have every count: it answers for those that were
//     committed before it caught up, and for those that it has voted on since.
//  2. A quorum is a majority of caught-up voters, or all voters. In the second case there is nobody
//     else to ask.
//  3. Time alone gives up only counts that have expired. A voter that has run under the same roster
//     for longer than a limit's period counts as caught up for that limit, and for no longer one.
//
// A voter catches up in one of these ways, which update tries:
//
//	recovers   caught-up voters that intersect every majority have sent it their counts
//	succeeds   after a change of the roster, such a set of each former roster has done so
//	caughtUpFromEveryone   all present and former voters have sent theirs, as at a first start
//	marker     its previous process stopped cleanly, and saved all that it had voted on (marker.go)
//
// Otherwise it waits, and the node reports that. Only the caller can end the wait (waiting.go).
//
// # Example
//
// The voters are a, b and c, and a key may use 20 in a month.
//
//  1. c is paused. The key uses all 20, which a and b record.
//  2. c returns. It has forgotten nothing, so it keeps its vote. a and b send it the counts that it
//     may have missed (transfer.go). Safety does not depend on that, but it restores the third copy.
//  3. a is paused, and b restarts with an empty disk. b and c are a majority, but b has not caught
//     up: it needs the counts of both a and c, since any round of a and b may have missed c.
//  4. A limit of a minute serves again after 70 s, when all that b could lack of it has expired. The
//     monthly limit refuses every key.
//  5. a returns, b recovers, and nothing is lost. Or an operator accepts the loss, and b goes on with
//     the counts of c. Thanks to step 2, these include the 20.
type voter struct {
	*cluster
	counts          *count.Counts
	caughtUp        bool
	caughtUpIn      rosterVersion   // the last roster under which it was
	pastRosters     []rosterVersion // that one and those since, or all since its start; none while it is whole
	current         rosterVersion
	since           int64 // of the roster
	incompleteUntil int64 // it had no room for a count that ends then
	marker          markerCheck
}

type rosterVersion struct {
	hash  uint64
	names []string
}

// blockingSetSize returns the fewest of n members that have one in common with every majority.
func blockingSetSize(n int) int { return (n + 1) / 2 }

func (c *voter) newRoster() {
	if !slices.Contains(c.current.names, c.Name) {
		c.pastRosters = nil // it had no part in that roster, whose members answer for the earlier ones
	}
	if len(c.current.names) > 0 {
		c.pastRosters = append(c.pastRosters, c.current)
	}
	c.current, c.caughtUp, c.since = rosterVersion{c.roster, c.members}, false, c.now
	c.marker.pending = false
	for _, p := range c.peers {
		// A later roster can equal an earlier one, so a transfer that is complete must not count for it.
		// A peer that is no member also misses the proposals from now on.
		if p.transferReceived, p.transfer.roster = false, 0; !p.member {
			p.transfer = transfer{}
		}
	}
}

// recordDroppedCopy notes a copy for which there was no room. A whole member answers only for what it has voted
// on, so a flood that fills its table does not take its vote on other keys.
func (c *voter) recordDroppedCopy(left time.Duration) {
	if !c.caughtUp {
		c.incompleteUntil = max(c.incompleteUntil, c.now+int64(left))
	}
}

func (c *voter) weight() wire.Weight {
	if c.now < c.incompleteUntil {
		return wire.NoWeight
	}
	if c.caughtUp {
		return wire.CaughtUp
	}
	wasCaughtUp := func(p *peer) bool { return p.member && (p.hello.WasCaughtUp || p == c.self && c.wasCaughtUp()) }
	received := func(p *peer) bool { return p == c.self || p.transferReceived }
	for _, f := range c.pastRosters {
		//mutant:whole-vote/roster set false
		if c.countPeers(f.names, wasCaughtUp) < blockingSetSize(len(f.names)) && c.countPeers(f.names, received) < len(f.names) {
			return wire.NoWeight // even all members together may lack a count that a former member has
		}
	}
	return wire.CatchingUp
}

// wasCaughtUp reports whether this life has ever had the counts of the majorities before it.
func (c *voter) wasCaughtUp() bool { return c.caughtUpIn.hash != 0 }

func (c *voter) countPeers(names []string, is func(*peer) bool) (n int) {
	for _, name := range names {
		if p := c.byName[name]; p != nil && is(p) {
			n++
		}
	}
	return n
}

func (c *voter) hasTransferred(p *peer) bool {
	return p.hello.TransferDone && p.hello.Roster == c.roster
}

// update makes a member whole once it has been told enough. Other nodes get no proposals, so they
// would not stay whole.
func (c *voter) update() {
	if len(c.pastRosters) > 0 {
		// A peer repeats its transfer when its weight changes. If that lowered this node's weight in
		// turn, the two would never settle.
		for _, p := range c.peers {
			p.transferReceived = p.transferReceived || c.hasTransferred(p)
		}
	}
	//mutant:whole-vote set true at 3
	if !c.caughtUp && c.self.member && (c.caughtUpFromPastRosters() || c.caughtUpFromVoters() || c.caughtUpFromEveryone() || c.markerConfirmed()) {
		if !c.wasCaughtUp() && !c.caughtUpFromVoters() && !c.markerConfirmed() && c.counts.Len() > 0 {
			c.counts.Seal() // the counts may all come from old disks
		}
		c.markCaughtUp()
	}
}

func (c *voter) markCaughtUp() {
	c.caughtUp, c.caughtUpIn, c.pastRosters, c.marker.pending = true, c.current, nil, false
}

// caughtUpFromPastRosters: enough members of each former roster have moved on to this one, and told what they had.
func (c *voter) caughtUpFromPastRosters() bool {
	for i, f := range c.pastRosters {
		hasCounts := func(p *peer) bool {
			was := p.hello.TransferRoster
			return p == c.self && c.wasCaughtUp() || c.hasTransferred(p) &&
				(i > 0 || was == c.roster || slices.ContainsFunc(c.pastRosters, func(f rosterVersion) bool { return f.hash == was }))
		}
		if c.countPeers(f.names, hasCounts) < blockingSetSize(len(f.names)) {
			return false
		}
	}
	return len(c.pastRosters) > 0
}

// caughtUpFromVoters: enough whole members have told.
func (c *voter) caughtUpFromVoters() bool {
	caughtUp := func(p *peer) bool { return c.hasTransferred(p) && p.hello.TransferWeight == wire.CaughtUp }
	return c.countPeers(c.members, caughtUp) >= blockingSetSize(len(c.members))
}

// caughtUpFromEveryone: there is nobody else who could know more, as at a first start.
func (c *voter) caughtUpFromEveryone() bool {
	lacks := func(p *peer) bool {
		return p != c.self && (p.member || p.live) && !(c.hasTransferred(p) && (!p.member || p.hello.TransferWeight != wire.NoWeight))
	}
	return c.weight() != wire.NoWeight && !slices.ContainsFunc(c.peers, lacks)
}

// expiryMargin covers a round that was in progress, and the time for which tokens stay usable.
const expiryMargin = 6 * time.Second

// Expiry returns the longest time for which a strict count of that period applies after its round
// began. A sliding window rounds its ends up by less than a sixteenth of the period.
func Expiry(period time.Duration) time.Duration { return period + period/16 + expiryMargin }

// outlived reports whether a voter has run under this roster for so long that all earlier counts of a
// rule have expired. The proposer decides that, because a proposal does not carry the period. It
// measures from when it first heard the voter's present incarnation, so it errs on the safe side.
func (c *voter) outlived(p *peer, r *count.Rule) bool {
	expiry := Expiry(r.Period)
	if r.WindowLeft > 0 {
		// Earlier counts ended with the last calendar window. Period is the length of the next one,
		// and the present one can be longer by up to an eighth, as January is than February.
		expiry = r.Period + r.Period/8 - r.WindowLeft + expiryMargin
	}
	//mutant:outlive-period/vote set $0.now-max($0.since,$1.rosterAt)>70e9
	return c.now-max(c.since, p.rosterAt) > int64(expiry)
}

// announcedWeight returns the weight that a voter claims for limits of any period.
func (c *voter) announcedWeight(p *peer) wire.Weight {
	if p == c.self {
		return c.weight()
	}
	return p.hello.Weight
}

// effectiveWeight returns what a vote with that weight counts in a round under a rule. A nil rule stands for
// any period.
func (c *voter) effectiveWeight(p *peer, w wire.Weight, r *count.Rule) wire.Weight {
	switch {
	case w != wire.CatchingUp:
		return w
	case r != nil && c.outlived(p, r):
		return wire.CaughtUp
	}
	return min(w, c.announcedWeight(p))
}

// vote records a count, and answers with what this node had of the key before.
func (c *voter) vote(from *peer, p *wire.Proposal, v *wire.Vote) {
	v.Round, v.ID, v.Weight, v.Len = p.Round, p.Shard.ID, c.weight(), 0
	if c.now-c.since > int64(expiryMargin) {
		// The vote may count for a short period. For a long one, the proposer goes by the hello.
		v.Weight = max(v.Weight, wire.CatchingUp)
	}
	shards := c.counts.Find(p.Shard.ID)
	for i := range shards {
		switch {
		case shards[i].End() <= c.now || count.IsRefund(&shards[i]):
		case shards[i].Tag != p.Shard.Tag && count.FullyRefunded(shards, &shards[i]): // refunds leave any number of these
		case v.Len == wire.MaxVoteShards:
			v.Weight = wire.NoWeight
		default:
			v.Shards[v.Len] = count.CopyOf(c.now, &shards[i])
			v.Len++
		}
	}
	if p.Shard.TTL == 0 || !c.counts.Merge(c.now, p.Shard, true) || p.Roster != c.roster {
		v.Weight = wire.NoWeight
	}
	v.Code(c.begin(wire.KindVote))
	c.enqueue(from)
}
