package homes

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keys/count"
	"github.com/subak-io/subak/internal/keys/wire"
)

// blindFor is how long a member that cannot catch up has no full vote, if it hears a majority. What
// it lacks of a window of a minute has ended by then. A longer time would make a month's limit
// refuse everything for a month.
const blindFor = int64(70 * time.Second)

// council is this node as a voter on strict counts.
//
// Two majorities share a member, so each count is seen by the next one. That fails if the member
// has forgotten it, or if the roster has changed. A member is therefore *whole* only once it has
// been told the counts of so many others that every earlier majority had one of them.
type council struct {
	*cluster
	counts  *count.Counts
	whole   bool
	wholeIn former   // the last roster under which it was
	formers []former // that one and those since, or all since its start; none while it is whole
	current former
	since   int64 // of the roster
	lacking int64 // it had no room for a count that ends then
}

type former struct {
	hash  uint64
	names []string
}

// blocking returns the fewest of n members that have one in common with every majority.
func blocking(n int) int { return (n + 1) / 2 }

// telling is how far a peer has been sent the strict counts, and what this node was at the start.
type telling struct {
	roster, wholeIn uint64
	weight          wire.Weight
	cursor          cursor
	mark            uint64
}

func (c *council) newRoster() {
	if !slices.Contains(c.current.names, c.Name) {
		c.formers = nil // it had no part in that roster, whose members answer for the earlier ones
	}
	if len(c.current.names) > 0 {
		c.formers = append(c.formers, c.current)
	}
	c.current, c.whole, c.since = former{c.roster, c.members}, false, c.now
}

// missed notes a copy for which there was no room. A whole member answers only for what it has voted
// on, so a flood that fills its table does not take its vote on other keys.
func (c *council) missed(left time.Duration) {
	if !c.whole {
		c.lacking = max(c.lacking, c.now+min(int64(left), blindFor))
	}
}

func (c *council) weight() wire.Weight {
	if c.now < c.lacking {
		return wire.NoWeight
	}
	if c.whole {
		return wire.Whole
	}
	for _, f := range c.formers {
		//mutant:whole-vote/roster set false
		if c.among(f.names, func(p *peer) bool { return p.member && (p.hello.Remembers || p == c.self && c.remembers()) }) < blocking(len(f.names)) {
			return wire.NoWeight // even all members together may lack a count
		}
	}
	return wire.Plain
}

// remembers reports whether this life has ever had the counts of the majorities before it.
func (c *council) remembers() bool { return c.wholeIn.hash != 0 }

func (c *council) among(names []string, is func(*peer) bool) (n int) {
	for _, name := range names {
		if p := c.byName[name]; p != nil && is(p) {
			n++
		}
	}
	return n
}

func (c *council) hasTold(p *peer) bool { return p.hello.Told && p.hello.Roster == c.roster }

// update makes a member whole once it has been told enough. Other nodes get no proposals, so they
// would not stay whole.
func (c *council) update() {
	//mutant:whole-vote set true at 3
	if !c.whole && c.self.member && (c.succeeds() || c.recovers() || c.heardAll() || c.waitedOut()) {
		c.whole, c.wholeIn, c.formers = true, c.current, nil
	}
}

// succeeds: enough members of each former roster have moved on to this one, and told what they had.
func (c *council) succeeds() bool {
	for i, f := range c.formers {
		knows := func(p *peer) bool {
			was := p.hello.ToldRoster
			return p == c.self && c.remembers() || c.hasTold(p) &&
				(i > 0 || was == c.roster || slices.ContainsFunc(c.formers, func(f former) bool { return f.hash == was }))
		}
		if c.among(f.names, knows) < blocking(len(f.names)) {
			return false
		}
	}
	return len(c.formers) > 0
}

// recovers: enough whole members have told.
func (c *council) recovers() bool {
	whole := func(p *peer) bool { return c.hasTold(p) && p.hello.ToldWeight == wire.Whole }
	return c.among(c.members, whole) >= blocking(len(c.members))
}

// heardAll: there is nobody else who could know more, as at a first start.
func (c *council) heardAll() bool {
	lacks := func(p *peer) bool {
		return p != c.self && (p.member || p.live) && !(c.hasTold(p) && (!p.member || p.hello.ToldWeight != wire.NoWeight))
	}
	return c.weight() != wire.NoWeight && !slices.ContainsFunc(c.peers, lacks)
}

func (c *council) waitedOut() bool {
	return c.now-c.since > blindFor && c.among(c.members, func(p *peer) bool { return p == c.self || c.hasTold(p) }) >= c.majority()
}

// wants reports whether this node waits to be told. A round in which its last life voted must end
// first, or the others might tell before they have that count. Among three, the proposer tells too.
func (c *council) wants() bool {
	return !c.whole && c.self.member && (len(c.members) <= 3 || c.now-c.began > roundLife)
}

// tell sends the strict counts to the peers that want them.
func (c *council) tell() {
	for _, p := range c.peers {
		if !p.live || !p.hello.Wants || p.hello.Roster != c.roster {
			continue
		}
		t, weight := &p.told, c.weight()
		if t.roster != c.roster || t.weight != weight {
			*t = telling{roster: c.roster, wholeIn: c.wholeIn.hash, weight: weight}
		}
		for at := &t.cursor; at.slot < len(c.slots); *at = (cursor{slot: at.slot + 1}) {
			if c.counts.LenOf(at.slot) == 0 {
				continue
			}
			if !c.pour(p, wire.KindStrictCopy, c.counts, at) {
				break
			}
			t.mark = p.link.Mark()
		}
	}
}

func (c *council) describe(to *peer, h *wire.Hello) {
	h.Roster, h.Weight, h.Remembers, h.Wants = c.roster, c.weight(), c.remembers(), c.wants()
	if t := &to.told; t.roster == c.roster && t.cursor.slot == len(c.slots) && to.link.Delivered(t.mark) {
		h.Told, h.ToldWeight, h.ToldRoster = true, t.weight, t.wholeIn
	}
}

// vote records a count, and answers with what this node had of the key before.
func (c *council) vote(from *peer, p *wire.Proposal, v *wire.Vote) {
	v.Round, v.ID, v.Weight, v.Len = p.Round, p.Lot.ID, c.weight(), 0
	lots := c.counts.Find(p.Lot.ID)
	for i := range lots {
		switch {
		case lots[i].End() <= c.now || count.IsBack(&lots[i]):
		case lots[i].Tag != p.Lot.Tag && count.GivenBack(lots, &lots[i]): // refunds leave any number of these
		case v.Len == wire.MaxVoteLots:
			v.Weight = wire.NoWeight
		default:
			v.Lots[v.Len] = count.CopyOf(c.now, &lots[i])
			v.Len++
		}
	}
	if p.Lot.Left == 0 || !c.counts.Merge(c.now, p.Lot, true) || p.Roster != c.roster {
		v.Weight = wire.NoWeight
	}
	v.Code(c.begin(wire.KindVote))
	c.to(from)
}
