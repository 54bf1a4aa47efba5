package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// minVoterWait is the shortest wait for absent voters. It holds without any strict limit too, since
// one may have been removed a moment ago, and come back.
const minVoterWait = 70 * time.Second

// VoterStatus is how far this node is from having a vote on strict counts.
type VoterStatus struct {
	// CaughtUp says that it has its vote, or needs none because it is no member.
	CaughtUp bool
	// Blocked says that a majority runs and has sent all that it has, but is no quorum. That lasts
	// until an absent node returns, the counts expire, or AcceptLoss is called.
	Blocked bool

	// The rest is set only while it is blocked.
	Absent    []string // the members of this and former rosters that have not sent their counts
	TableFull bool     // it had no room for counts that it was sent
	// Fresh says that no node that it hears has ever had a vote, as at the first start of a cluster.
	Fresh bool
}

// VoterStatus returns the state of this node's vote.
func (c *Core) VoterStatus(now int64) VoterStatus {
	v := c.voter
	if v.now = now; v.weight() == wire.CaughtUp || !v.self.member {
		return VoterStatus{CaughtUp: true}
	}
	if !v.transfersComplete() || c.proposer.quorumAvailable(nil) {
		return VoterStatus{}
	}
	s := VoterStatus{Blocked: true, TableFull: now < v.incompleteUntil}
	s.Fresh = !v.wasCaughtUp() && !slices.ContainsFunc(v.peers, func(p *peer) bool { return p.hello.WasCaughtUp })
	for _, roster := range append(slices.Clone(v.pastRosters), v.current) {
		for _, name := range roster.names {
			if p := v.byName[name]; p == nil || p != v.self && !p.live && !v.hasTransferred(p) {
				s.Absent = append(s.Absent, name)
			}
		}
	}
	s.Absent = slices.Compact(slices.Sorted(slices.Values(s.Absent)))
	return s
}

// transfersComplete reports whether a majority is there, and no transfer to this node is in progress.
func (c *voter) transfersComplete() bool {
	here := func(p *peer) bool { return p == c.self || p.live && p.hello.Roster == c.roster }
	sending := func(p *peer) bool { return p != c.self && here(p) && !c.hasTransferred(p) }
	return c.countPeers(c.members, here) >= c.majority() && (c.caughtUp || !slices.ContainsFunc(c.peers, sending))
}

// AcceptLoss gives a blocked node its vote, and reports whether it did. Counts that only absent
// nodes have can then be used again, until one of those nodes returns and sends them.
func (c *Core) AcceptLoss(now int64) bool {
	if !c.VoterStatus(now).Blocked {
		return false
	}
	c.voter.incompleteUntil = 0
	c.voter.counts.Seal()
	c.voter.markCaughtUp()
	return true
}

// ResumeIfExpired gives a blocked node its vote if all counts that it may lack have expired, and
// reports whether it did. longest is the longest period of any strict limit. Such limits serve by
// then anyway, but a node that has never caught up could not vouch for others.
func (c *Core) ResumeIfExpired(now int64, longest time.Duration) bool {
	//mutant:outlive-period set #1
	wait := max(minVoterWait, Expiry(longest))
	return now-c.voter.since > int64(wait) && c.AcceptLoss(now)
}

// ServesStrict reports whether there is a quorum for strict limits of up to that period.
func (c *Core) ServesStrict(now int64, longest time.Duration) bool {
	c.cluster.now = now
	return c.proposer.quorumAvailable(&count.Rule{Period: longest})
}

// NewLineage sets a roster that does not descend from the one before, as after a regroup or a merge
// of two clusters. The node keeps its counts. But its vote was a right in the old cluster, so it
// catches up as a new member does, and nobody waits for the members of the old rosters.
func (c *Core) NewLineage(now int64, names []string) {
	v := c.voter
	v.now = now
	v.setMembers(names)
	v.newRoster()
	//mutant:new-lineage-votes drop
	v.caughtUpIn, v.pastRosters, v.incompleteUntil = rosterVersion{}, nil, 0
	v.counts.Seal()
	for _, p := range v.peers {
		p.hello.TransferDone, p.transfer = false, transfer{}
	}
	c.advanceState()
}
