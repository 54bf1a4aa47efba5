package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// minVoterWait is the minimum time that a node waits for absent voters before it continues without
// their counts. It applies even if no strict limit is configured, since such a limit may have just
// been removed, and may be added again.
const minVoterWait = 70 * time.Second

// VoterStatus describes whether this node can vote on strict counts, and if not, why.
type VoterStatus struct {
	// CaughtUp is set if the node can vote, or need not because it is not a member.
	CaughtUp bool
	// Blocked is set if a majority is running and has sent all its counts, but too few of those
	// nodes are caught up to form a quorum. This lasts until an absent node returns, the counts
	// that may be missing expire, or AcceptLoss is called.
	Blocked bool

	// The remaining fields are set only if Blocked is.
	Absent    []string // members of the current and past rosters that have not sent their counts
	TableFull bool     // some received counts did not fit in the table
	// Fresh is set if neither this node nor any known peer has ever been caught up, as at the first
	// start of a cluster.
	Fresh bool
}

// VoterStatus returns this node's status as a voter.
func (c *Core) VoterStatus(now int64) VoterStatus {
	v := c.voter
	v.now = now
	if v.weight() == wire.CaughtUp || !v.self.member {
		return VoterStatus{CaughtUp: true}
	}
	if !v.transfersComplete() || c.proposer.quorumAvailable(nil) {
		return VoterStatus{}
	}
	s := VoterStatus{Blocked: true, TableFull: now < v.incompleteUntil}
	s.Fresh = !v.wasCaughtUp() && !slices.ContainsFunc(v.peers, func(p *peer) bool { return p.hello.WasCaughtUp })
	for _, roster := range append(slices.Clone(v.pastRosters), v.current) {
		for _, name := range roster.names {
			if v.isAbsent(name) {
				s.Absent = append(s.Absent, name)
			}
		}
	}
	s.Absent = slices.Compact(slices.Sorted(slices.Values(s.Absent)))
	return s
}

// isAbsent reports whether the named voter is unknown, or is dead and has not sent its counts.
func (vt *voter) isAbsent(name string) bool {
	p := vt.byName[name]
	if p == nil {
		return true
	}
	return p != vt.self && !p.live && !vt.hasTransferred(p)
}

// transfersComplete reports whether a majority is reachable, and no transfer of strict counts to
// this node is in progress.
func (vt *voter) transfersComplete() bool {
	here := func(p *peer) bool { return p == vt.self || p.live && p.hello.Roster == vt.roster }
	sending := func(p *peer) bool { return p != vt.self && here(p) && !vt.hasTransferred(p) }
	return vt.countPeers(vt.members, here) >= vt.majority() && (vt.caughtUp || !slices.ContainsFunc(vt.peers, sending))
}

// AcceptLoss lets a node that is waiting for the counts of absent nodes vote without them, and
// reports whether it was waiting. Keys can then reuse the units that only the absent nodes have
// counted, until one of those nodes returns and sends its counts.
func (c *Core) AcceptLoss(now int64) bool {
	if !c.VoterStatus(now).Blocked {
		return false
	}
	c.voter.incompleteUntil = 0
	c.voter.counts.Seal()
	c.voter.markCaughtUp()
	return true
}

// ResumeIfExpired ends this node's wait for absent nodes if all counts that it may lack have
// expired, and reports whether it did. longest is the longest period of any strict limit. Requests
// are admitted by then even without this call, but restarted peers can catch up only from a node
// that is marked as caught up.
func (c *Core) ResumeIfExpired(now int64, longest time.Duration) bool {
	//mutant:outlive-period set #1
	wait := max(minVoterWait, Expiry(longest))
	return now-c.voter.since > int64(wait) && c.AcceptLoss(now)
}

// ServesStrict reports whether a quorum is available for strict limits with periods up to longest.
func (c *Core) ServesStrict(now int64, longest time.Duration) bool {
	c.cluster.now = now
	return c.proposer.quorumAvailable(&count.Rule{Period: longest})
}

// NewLineage sets a membership roster that does not descend from the previous one, as after a
// cluster has been re-founded without a majority, or two clusters have merged. The node keeps its
// counts, but may lack those of the new members. So it catches up like a new member, without
// waiting for members of the old rosters.
func (c *Core) NewLineage(now int64, names []string) {
	v := c.voter
	v.now = now
	v.setMembers(names)
	v.newRoster()
	//mutant:new-lineage-votes drop
	v.caughtUpIn = rosterVersion{}
	//mutant:new-lineage-votes drop
	v.pastRosters = nil
	//mutant:new-lineage-votes drop
	v.incompleteUntil = 0
	v.group = nil
	v.counts.Seal()
	for _, p := range v.peers {
		p.hello.TransferDone, p.transfer = false, transfer{}
	}
	c.advanceState()
}

// groupWait is how long the founder of a lineage waits for the nodes of its group to connect.
const groupWait = int64(4 * time.Second)

// AwaitGroup stops the founder of a lineage from voting until the nodes that regrouped with it have
// sent their strict counts (rule "await-group"). With automatic membership, the founder starts as the
// only member, and would otherwise serve at once, although it may have no counts at all. Call it
// after New or NewLineage, before the next Turn or Receive.
func (c *Core) AwaitGroup(now int64, names []string) {
	v := c.voter
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(v.members, name) })
	//mutant:await-group set false
	if len(others) > 0 {
		v.group = others
		v.groupDue = now + groupWait
		v.caughtUp = false
		v.caughtUpIn = rosterVersion{}
	}
}

// updateGroup ends the wait for the nodes that have sent their counts, or have not connected in time.
func (vt *voter) updateGroup() {
	vt.group = slices.DeleteFunc(vt.group, func(name string) bool {
		if p := vt.byName[name]; p != nil && p.live && p.hello.Roster == vt.roster {
			return vt.hasTransferred(p)
		}
		return vt.now > vt.groupDue
	})
}
