package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// waitLeast is the shortest wait for absent voters. It holds without any strict limit too, since
// one may have been removed a moment ago, and come back.
const waitLeast = 70 * time.Second

// Voter is how far this node is from having a vote on strict counts.
type Voter struct {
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

// Voter returns the state of this node's vote.
func (c *Core) Voter(now int64) Voter {
	v := c.council
	if v.now = now; v.weight() == wire.Whole || !v.self.member {
		return Voter{CaughtUp: true}
	}
	if !v.hasAllItCanGet() || c.rounds.possible(nil) {
		return Voter{}
	}
	s := Voter{Blocked: true, TableFull: now < v.lacking}
	s.Fresh = !v.remembers() && !slices.ContainsFunc(v.peers, func(p *peer) bool { return p.hello.Remembers })
	for _, roster := range append(slices.Clone(v.formers), v.current) {
		for _, name := range roster.names {
			if p := v.byName[name]; p == nil || p != v.self && !p.live && !v.hasTold(p) {
				s.Absent = append(s.Absent, name)
			}
		}
	}
	s.Absent = slices.Compact(slices.Sorted(slices.Values(s.Absent)))
	return s
}

// hasAllItCanGet reports whether a majority is there, and no transfer to this node is in progress.
func (c *council) hasAllItCanGet() bool {
	here := func(p *peer) bool { return p == c.self || p.live && p.hello.Roster == c.roster }
	sending := func(p *peer) bool { return p != c.self && here(p) && !c.hasTold(p) }
	return c.among(c.members, here) >= c.majority() && (c.whole || !slices.ContainsFunc(c.peers, sending))
}

// AcceptLoss gives a blocked node its vote, and reports whether it did. Counts that only absent
// nodes have can then be used again, until one of those nodes returns and sends them.
func (c *Core) AcceptLoss(now int64) bool {
	if !c.Voter(now).Blocked {
		return false
	}
	c.council.lacking = 0
	c.council.counts.Seal()
	c.council.becomeWhole()
	return true
}

// ResumeIfExpired gives a blocked node its vote if all counts that it may lack have expired, and
// reports whether it did. longest is the longest period of any strict limit. Such limits serve by
// then anyway, but a node that has never caught up could not vouch for others.
func (c *Core) ResumeIfExpired(now int64, longest time.Duration) bool {
	//mutant:outlive-period set #1
	wait := max(waitLeast, Expiry(longest))
	return now-c.council.since > int64(wait) && c.AcceptLoss(now)
}

// ServesStrict reports whether there is a quorum for strict limits of up to that period.
func (c *Core) ServesStrict(now int64, longest time.Duration) bool {
	c.cluster.now = now
	return c.rounds.possible(&count.Rule{Period: longest})
}

// NewLineage sets a roster that does not descend from the one before, as after a regroup or a merge
// of two clusters. The node keeps its counts. But its vote was a right in the old cluster, so it
// catches up as a new member does, and nobody waits for the members of the old rosters.
func (c *Core) NewLineage(now int64, names []string) {
	v := c.council
	v.now = now
	v.setMembers(names)
	v.newRoster()
	//mutant:new-lineage-votes drop
	v.wholeIn, v.formers, v.lacking = former{}, nil, 0
	v.counts.Seal()
	for _, p := range v.peers {
		p.hello.Told, p.told = false, telling{}
	}
	c.settle()
}
