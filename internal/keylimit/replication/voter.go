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
	caughtUpIn rosterVersion // the last membership roster under which this node had all the counts that it needs to vote
	// pastRosters lists the earlier membership rosters whose counts this node must obtain before it
	// has caught up. They start at caughtUpIn or, if it has never caught up, at the start of the
	// process. The list is empty while the node is caught up.
	pastRosters     []rosterVersion
	current         rosterVersion
	since           int64 // when the current roster was set
	incompleteUntil int64 // the latest expiry of a count that was dropped because the table was full
	marker          markerCheck
	// group lists the non-members whose counts this node awaits, and groupDue is the time by which
	// they must have connected. See AwaitGroup.
	group    []string
	groupDue int64
}

type rosterVersion struct {
	hash  uint64
	names []string
}

// blockingSetSize returns the size of the smallest set of n members that intersects every majority.
func blockingSetSize(n int) int { return (n + 1) / 2 }

// newRoster handles a roster change. Majorities of the old and the new roster need not intersect, so
// the node must catch up again.
func (vt *voter) newRoster() {
	if !slices.Contains(vt.current.names, vt.Name) {
		vt.pastRosters = nil // this node is new to the roster; the previous members supply the counts of all earlier rosters
	}
	if len(vt.current.names) > 0 {
		vt.pastRosters = append(vt.pastRosters, vt.current)
	}
	vt.current = rosterVersion{vt.roster, vt.members}
	vt.caughtUp = false
	vt.since = vt.now
	vt.marker.pending = false
	for _, p := range vt.peers {
		// Forget completed transfers of counts: the membership may return to an earlier list, and
		// an old transfer would then look current. A peer that is not a member misses all further
		// proposals, so the progress of sending to it is reset too.
		p.transferReceived, p.transfer.roster = false, 0
		if !p.member {
			p.transfer = transfer{}
		}
	}
}

// recordDroppedCopy records that a strict count from a peer did not fit in the table. A node that
// is still catching up then cannot vote until that count expires. A node that has caught up is
// unaffected: it needs to keep only the counts that it has voted on, so a flood that fills its
// table does not stop it from voting on other keys.
func (vt *voter) recordDroppedCopy(left time.Duration) {
	if !vt.caughtUp {
		vt.incompleteUntil = max(vt.incompleteUntil, vt.now+int64(left))
	}
}

// weight returns how much this node's vote on strict counts is worth. While the node may lack
// earlier counts, its vote counts only in a round in which all members vote. It does not count at
// all if even all members together may lack a committed count.
func (vt *voter) weight() wire.Weight {
	if vt.now < vt.incompleteUntil || len(vt.group) > 0 {
		return wire.NoWeight
	}
	if vt.caughtUp {
		return wire.CaughtUp
	}
	wasCaughtUp := func(p *peer) bool {
		if !p.member { // it takes no part in a round of the current members
			return false
		}
		return p.hello.WasCaughtUp || p == vt.self && vt.wasCaughtUp()
	}
	received := func(p *peer) bool { return p == vt.self || p.transferReceived }
	for _, f := range vt.pastRosters {
		//mutant:catch-up-first/roster set false
		if vt.countPeers(f.names, wasCaughtUp) < blockingSetSize(len(f.names)) && vt.countPeers(f.names, received) < len(f.names) {
			return wire.NoWeight // even all current members together may lack a count that a past member has
		}
	}
	return wire.CatchingUp
}

// wasCaughtUp reports whether this process has ever had all committed strict counts, under the
// current membership or an earlier one.
func (vt *voter) wasCaughtUp() bool { return vt.caughtUpIn.hash != 0 }

func (vt *voter) countPeers(names []string, is func(*peer) bool) (n int) {
	for _, name := range names {
		if p := vt.byName[name]; p != nil && is(p) {
			n++
		}
	}
	return n
}

// hasTransferred reports whether a peer has finished sending its strict counts under the current
// roster.
func (vt *voter) hasTransferred(p *peer) bool {
	return p.hello.TransferDone && p.hello.Roster == vt.roster
}

// update marks this node as caught up, so that its vote counts towards a majority, once it has
// received enough of its peers' strict counts. A non-member never catches up, because it receives
// no proposals and its counts would become outdated again.
func (vt *voter) update() {
	vt.updateGroup()
	if len(vt.pastRosters) > 0 {
		// Record each completed transfer of counts permanently. A peer restarts its transfer
		// whenever its vote weight changes. If that restart lowered this node's weight, this node
		// would restart its own transfer too, and the two nodes would never converge.
		for _, p := range vt.peers {
			p.transferReceived = p.transferReceived || vt.hasTransferred(p)
		}
	}
	if vt.caughtUp || !vt.self.member {
		return
	}
	//mutant:catch-up-first set true
	hasCommittedCounts := vt.caughtUpFromPastRosters() || vt.caughtUpFromVoters() || vt.caughtUpFromEveryone() || vt.markerConfirmed()
	if hasCommittedCounts {
		if !vt.wasCaughtUp() && !vt.caughtUpFromVoters() && !vt.markerConfirmed() && vt.counts.Len() > 0 {
			vt.counts.Seal() // all counts may have come from outdated disks, so count in new shards
		}
		vt.markCaughtUp()
	}
}

func (vt *voter) markCaughtUp() {
	vt.caughtUp = true
	vt.caughtUpIn = vt.current
	vt.pastRosters = nil
	vt.marker.pending = false
	vt.group = nil
}

// caughtUpFromPastRosters reports whether this node has all counts that were committed under
// earlier membership rosters. For each such roster, enough members to intersect every majority must
// have adopted the current roster and sent their counts. Those members have stopped voting under
// the earlier roster, so it cannot commit any further count.
func (vt *voter) caughtUpFromPastRosters() bool {
	for i, f := range vt.pastRosters {
		hasCounts := func(p *peer) bool {
			if p == vt.self && vt.wasCaughtUp() {
				return true
			}
			if !vt.hasTransferred(p) {
				return false
			}
			if i > 0 {
				return true
			}
			// The members of the oldest roster must also supply the counts from before it. So they must
			// have caught up under that roster or a later one.
			was := p.hello.TransferRoster
			return was == vt.roster || slices.ContainsFunc(vt.pastRosters, func(f rosterVersion) bool { return f.hash == was })
		}
		if vt.countPeers(f.names, hasCounts) < blockingSetSize(len(f.names)) {
			return false
		}
	}
	return len(vt.pastRosters) > 0
}

// caughtUpFromVoters reports whether this node has received all committed counts from up-to-date
// voters. That is certain once every possible majority includes one of the senders.
func (vt *voter) caughtUpFromVoters() bool {
	caughtUp := func(p *peer) bool { return vt.hasTransferred(p) && p.hello.TransferWeight == wire.CaughtUp }
	return vt.countPeers(vt.members, caughtUp) >= blockingSetSize(len(vt.members))
}

// caughtUpFromEveryone reports whether all members and all live non-members have sent their counts,
// as at the first start of a cluster. None of them can then have a count that this node lacks.
func (vt *voter) caughtUpFromEveryone() bool {
	isAwaited := func(p *peer) bool {
		switch {
		case p == vt.self:
			return false
		case p.member: // a member whose vote had no weight may itself have lacked counts
			return !vt.hasTransferred(p) || p.hello.TransferWeight == wire.NoWeight
		}
		return p.live && !vt.hasTransferred(p)
	}
	return vt.weight() != wire.NoWeight && !slices.ContainsFunc(vt.peers, isAwaited)
}

// expiryMargin is added to the lifetime of a strict count. It covers the duration of a voting
// round, and the time for which the granted tokens stay usable.
const expiryMargin = 6 * time.Second

// Expiry returns the maximum lifetime of a strict count with the given period, measured from the
// start of its voting round. A sliding window rounds expiry times up by less than a sixteenth of
// the period.
func Expiry(period time.Duration) time.Duration { return period + period/16 + expiryMargin }

// outlived reports whether the voter p has run under the current membership roster for so long that
// every count it could lack for the rule r has expired. The proposer evaluates this, and not the
// voter, because a proposal does not carry the limit's period. The time is measured from when this
// node first saw the voter's current process, which can only underestimate it.
func (vt *voter) outlived(p *peer, r *count.Rule) bool {
	expiry := Expiry(r.Period)
	if r.WindowLeft > 0 {
		// The counts that the voter may lack have expired if it has run since the current calendar
		// window began. That window's length is not known here: Period is the length of the next
		// one. So allow an eighth more, which covers January followed by February.
		expiry = r.Period + r.Period/8 - r.WindowLeft + expiryMargin
	}
	//mutant:outlive-period/vote set $0.now-max($0.since,$1.rosterAt)>70e9
	return vt.now-max(vt.since, p.rosterAt) > int64(expiry)
}

// announcedWeight returns the vote weight that a voter claims for limits of any period.
func (vt *voter) announcedWeight(p *peer) wire.Weight {
	if p == vt.self {
		return vt.weight()
	}
	return p.hello.Weight
}

// effectiveWeight returns how much a vote with weight w counts in a round under the rule r. A nil
// rule stands for any period.
func (vt *voter) effectiveWeight(p *peer, w wire.Weight, r *count.Rule) wire.Weight {
	switch {
	case w != wire.CatchingUp:
		return w
	case r != nil && vt.outlived(p, r):
		return wire.CaughtUp
	}
	return min(w, vt.announcedWeight(p))
}

// vote handles a proposal to raise one of a key's counter shards: it records the new amount, and
// responds with the key's shards as they were before. It records the amount even if the voting
// round may fail, so that a competing round cannot grant the same units.
func (vt *voter) vote(from *peer, p *wire.Proposal, v *wire.Vote) {
	v.Round = p.Round
	v.ID = p.Shard.ID
	v.Weight = vt.weight()
	v.Len = 0
	if vt.now-vt.since > int64(expiryMargin) {
		// This node has run long enough to have all unexpired counts of very short periods, so give
		// the vote a minimum weight. For a longer period, the proposer lowers it to the weight in
		// this node's heartbeat.
		v.Weight = max(v.Weight, wire.CatchingUp)
	}
	shards := vt.counts.Find(p.Shard.ID)
	for i := range shards {
		switch {
		case shards[i].End() <= vt.now || count.IsRefund(&shards[i]):
		// Skip fully refunded shards, since a key can have more of them than fit in a vote.
		case shards[i].Tag != p.Shard.Tag && count.FullyRefunded(shards, &shards[i]):
		case v.Len == wire.MaxVoteShards:
			v.Weight = wire.NoWeight
		default:
			v.Shards[v.Len] = count.CopyOf(vt.now, &shards[i])
			v.Len++
		}
	}
	if p.Shard.TTL == 0 || !vt.counts.Merge(vt.now, p.Shard, true) || p.Roster != vt.roster {
		v.Weight = wire.NoWeight
	}
	v.Code(vt.begin(wire.KindVote))
	vt.enqueue(from)
}
