package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// voter is this node's role as a voter on strict counts.
//
// # Model
//
// A strict count is a replicated counter with majority quorums, and without a leader or a log. Any
// node may propose an increment (proposer.go). Each voter records the increment, and responds with
// its earlier shards of the key. The proposal commits when a quorum has responded and the sum still
// fits the limit.
//
// That is safe because two majorities share a voter, which reports the earlier count to the later
// round. But votes are kept in memory, and the set of voters (the roster) changes. So the shared
// voter may have restarted, or there may be none. As in the recovery protocol of Viewstamped
// Replication (Liskov and Cowling 2012, section 4.3), a voter therefore does not count towards a
// majority until it has caught up.
//
// # Invariants
//
//   - Every committed, unexpired count is held by some voter in every majority of caught-up voters.
//     A caught-up voter need not have every count: it is responsible for those that were committed
//     before it caught up, and for those that it has voted on since.
//   - A quorum is a majority of caught-up voters, or all voters. In the second case, no other voter
//     could have a missing count.
//   - A timeout gives up only counts that have expired. A voter that has run under the same roster
//     for longer than a limit's period counts as caught up for that limit, but not for limits with
//     longer periods.
//
// A voter catches up in one of these ways, which update checks:
//
//	caughtUpFromVoters       caught-up voters that intersect every majority have sent their counts
//	caughtUpFromPastRosters  after a roster change, such a set of each past roster has done so
//	caughtUpFromEveryone     all current and past voters have sent theirs, as at a first start
//	markerConfirmed          the previous process stopped cleanly, and saved its votes (marker.go)
//
// Otherwise the voter waits, and the node reports that. Only the caller can end the wait
// (waiting.go).
//
// # Example
//
// The voters are a, b and c, and a key may use 20 units in a month.
//
//  1. c is paused. The key uses all 20 units, which a and b record.
//  2. c resumes. It has lost no state, so it stays caught up. a and b send it the counts that it
//     may have missed (transfer.go). Safety does not depend on that, but it restores a third copy.
//  3. a is paused, and b restarts with an empty disk. b and c are a majority, but b has not caught
//     up: it needs the counts of both a and c, since any round of a and b may have missed c.
//  4. A per-minute limit serves again after 70 s, when all counts that b could lack for it have
//     expired. The monthly limit refuses every key.
//  5. a resumes, b catches up, and nothing is lost. Or an operator accepts the loss, and b
//     continues with the counts of c. Because of step 2, these include the 20 units.
type voter struct {
	*cluster
	counts     *count.Counts
	caughtUp   bool
	caughtUpIn rosterVersion // the last roster under which this node was caught up
	// The rosters whose counts it must obtain: caughtUpIn and later ones, or all since its start;
	// empty while caught up.
	pastRosters     []rosterVersion
	current         rosterVersion
	since           int64 // when the current roster was set
	incompleteUntil int64 // the latest expiry of a count that was dropped because the table was full
	marker          markerCheck
}

type rosterVersion struct {
	hash  uint64
	names []string
}

// blockingSetSize returns the size of the smallest set of n members that intersects every majority.
func blockingSetSize(n int) int { return (n + 1) / 2 }

// newRoster handles a roster change. Majorities of the old and the new roster need not intersect, so
// the node must catch up again.
func (c *voter) newRoster() {
	if !slices.Contains(c.current.names, c.Name) {
		c.pastRosters = nil // this node was not in the outgoing roster, whose members are responsible for the earlier ones
	}
	if len(c.current.names) > 0 {
		c.pastRosters = append(c.pastRosters, c.current)
	}
	c.current, c.caughtUp, c.since = rosterVersion{c.roster, c.members}, false, c.now
	c.marker.pending = false
	for _, p := range c.peers {
		// A later roster can equal an earlier one, so a completed transfer must not count for the
		// new roster. A peer that is not a member also misses all further proposals.
		if p.transferReceived, p.transfer.roster = false, 0; !p.member {
			p.transfer = transfer{}
		}
	}
}

// recordDroppedCopy records that a strict count did not fit in the table, which suspends this
// node's vote until that count expires. A caught-up voter is exempt: it is responsible only for
// counts that it has voted on, so a flood that fills its table does not stop it from voting on
// other keys.
func (c *voter) recordDroppedCopy(left time.Duration) {
	if !c.caughtUp {
		c.incompleteUntil = max(c.incompleteUntil, c.now+int64(left))
	}
}

// weight returns how much this node's vote counts. A voter that is catching up counts only in a
// unanimous vote, and not at all if the current members together may lack a committed count.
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
			return wire.NoWeight // even all current members together may lack a count that a past member has
		}
	}
	return wire.CatchingUp
}

// wasCaughtUp reports whether this incarnation has been caught up under any roster.
func (c *voter) wasCaughtUp() bool { return c.caughtUpIn.hash != 0 }

func (c *voter) countPeers(names []string, is func(*peer) bool) (n int) {
	for _, name := range names {
		if p := c.byName[name]; p != nil && is(p) {
			n++
		}
	}
	return n
}

// hasTransferred reports whether a peer has finished sending its strict counts under the current
// roster.
func (c *voter) hasTransferred(p *peer) bool {
	return p.hello.TransferDone && p.hello.Roster == c.roster
}

// update marks this node as caught up once it has received enough counts. A non-member never
// catches up, because it receives no proposals and would fall behind again.
func (c *voter) update() {
	if len(c.pastRosters) > 0 {
		// Latch completed transfers. A peer restarts its transfer when its vote weight changes. If
		// that lowered this node's weight in turn, the two nodes would never converge.
		for _, p := range c.peers {
			p.transferReceived = p.transferReceived || c.hasTransferred(p)
		}
	}
	//mutant:whole-vote set true at 3
	if !c.caughtUp && c.self.member && (c.caughtUpFromPastRosters() || c.caughtUpFromVoters() || c.caughtUpFromEveryone() || c.markerConfirmed()) {
		if !c.wasCaughtUp() && !c.caughtUpFromVoters() && !c.markerConfirmed() && c.counts.Len() > 0 {
			c.counts.Seal() // all counts may have come from outdated disks
		}
		c.markCaughtUp()
	}
}

func (c *voter) markCaughtUp() {
	c.caughtUp, c.caughtUpIn, c.pastRosters, c.marker.pending = true, c.current, nil, false
}

// caughtUpFromPastRosters reports whether, for each past roster, a set of members that intersects
// all its majorities has adopted the current roster and sent its counts. Those members vote on no
// more proposals under the past roster, so the transfers contain every count committed under it.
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

// caughtUpFromVoters reports whether enough caught-up voters have sent their counts to intersect
// every majority.
func (c *voter) caughtUpFromVoters() bool {
	caughtUp := func(p *peer) bool { return c.hasTransferred(p) && p.hello.TransferWeight == wire.CaughtUp }
	return c.countPeers(c.members, caughtUp) >= blockingSetSize(len(c.members))
}

// caughtUpFromEveryone reports whether all members and all live non-members have sent their counts,
// as at the first start of a cluster. No other node could then have more.
func (c *voter) caughtUpFromEveryone() bool {
	lacks := func(p *peer) bool {
		return p != c.self && (p.member || p.live) && !(c.hasTransferred(p) && (!p.member || p.hello.TransferWeight != wire.NoWeight))
	}
	return c.weight() != wire.NoWeight && !slices.ContainsFunc(c.peers, lacks)
}

// expiryMargin covers a voting round that was in progress, and the time for which its tokens stay
// usable.
const expiryMargin = 6 * time.Second

// Expiry returns the maximum lifetime of a strict count with the given period, measured from the
// start of its voting round. A sliding window rounds expiry times up by less than a sixteenth of
// the period.
func Expiry(period time.Duration) time.Duration { return period + period/16 + expiryMargin }

// outlived reports whether a voter has run under the current roster for so long that all earlier
// counts under the rule have expired. The proposer evaluates this, because a proposal does not
// carry the period. It measures from when it first saw the voter's current incarnation, which errs
// on the safe side.
func (c *voter) outlived(p *peer, r *count.Rule) bool {
	expiry := Expiry(r.Period)
	if r.WindowLeft > 0 {
		// Earlier counts expired with the previous calendar window. Period is the length of the
		// next window, and the current one can be up to an eighth longer, as January is compared to
		// February.
		expiry = r.Period + r.Period/8 - r.WindowLeft + expiryMargin
	}
	//mutant:outlive-period/vote set $0.now-max($0.since,$1.rosterAt)>70e9
	return c.now-max(c.since, p.rosterAt) > int64(expiry)
}

// announcedWeight returns the vote weight that a voter claims for limits of any period.
func (c *voter) announcedWeight(p *peer) wire.Weight {
	if p == c.self {
		return c.weight()
	}
	return p.hello.Weight
}

// effectiveWeight returns how much a vote with weight w counts in a round under the rule r. A nil
// rule stands for any period.
func (c *voter) effectiveWeight(p *peer, w wire.Weight, r *count.Rule) wire.Weight {
	switch {
	case w != wire.CatchingUp:
		return w
	case r != nil && c.outlived(p, r):
		return wire.CaughtUp
	}
	return min(w, c.announcedWeight(p))
}

// vote handles a proposal: it records the proposed shard, and responds with this node's earlier
// shards of the key. It records the shard even if the round may fail, so that any competing round
// sees the claimed numbers.
func (c *voter) vote(from *peer, p *wire.Proposal, v *wire.Vote) {
	v.Round, v.ID, v.Weight, v.Len = p.Round, p.Shard.ID, c.weight(), 0
	if c.now-c.since > int64(expiryMargin) {
		// The vote may count for a limit with a short period. For a long period, the proposer uses
		// the weight in this node's hello.
		v.Weight = max(v.Weight, wire.CatchingUp)
	}
	shards := c.counts.Find(p.Shard.ID)
	for i := range shards {
		switch {
		case shards[i].End() <= c.now || count.IsRefund(&shards[i]):
		// Skipped, since refunds can leave more of these than a vote can carry.
		case shards[i].Tag != p.Shard.Tag && count.FullyRefunded(shards, &shards[i]):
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
