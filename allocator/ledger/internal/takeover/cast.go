package takeover

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
)

// voteOn returns the takeover vote on node k for a gossip row published at now. While this node
// cannot save its state, it withholds any vote that would have to be persisted first.
func (v *Voter) voteOn(now int64, k int) ballot.Vote {
	c, vote := &v.nodes[k], v.desiredVote(now, k)
	if v.disk.SavesFailing() && (c.unsaved || c.gone != (vote != ballot.Alive)) {
		return ballot.NoVote
	}
	return vote
}

// desiredVote returns the takeover vote that this node would cast on node k if saving its state
// always succeeded. It changes between Alive and Gone only after its previous vote has expired on
// every node (rule "vote-gap"). That wait depends on clocks, so a peer with a distrusted clock gets
// neither vote.
func (v *Voter) desiredVote(now int64, k int) ballot.Vote {
	c, member := &v.nodes[k], v.chain.Epoch().Members.Has(k)
	switch {
	case !v.votesOn(k) || v.votesUnknown || v.peers.Distrusted(k):
	case c.left:
		return ballot.Left
	case v.present(now, k):
		//mutant:vote-gap/alive set true at 2
		if member && now >= c.aliveFrom {
			return ballot.Alive
		}
	//mutant:vote-gap set true
	case c.gone || now >= c.goneFrom:
		return ballot.Gone
	}
	return ballot.NoVote
}

// votesOn reports whether this node casts a takeover vote on node k. It votes on all other members,
// and also on nodes that the adopted config epoch removes, until that epoch is active. The capacity
// of a dead node can thus be taken over while its forced removal is still pending.
func (v *Voter) votesOn(k int) bool {
	if k == v.cfg.Self {
		return false
	}
	e := v.chain.Epoch()
	return e.Members.Has(k) || e.Former.Has(k) && !v.chain.IsActive()
}

// present reports whether k and this node have recently received each other's rows.
func (v *Voter) present(now int64, k int) bool {
	r, c := v.peers.Row(k), &v.nodes[k]
	if r == nil || c.gone && r.Ballot.Has(ballot.Leaving) {
		return false
	}
	return now-v.peers.MergedAt(k) < v.cfg.LeaseWait(v.cfg.Term) && now-c.echo < 2*int64(v.cfg.Term)
}

// RecordVotes adds to the persisted state the takeover votes that this node would publish at now.
// It reports whether a save is needed or useful.
func (v *Voter) RecordVotes(now int64) (save bool) {
	if !v.Voting() || v.disk.SavesFailing() {
		return false
	}
	mustSave := v.record(now)
	return mustSave || v.unsaved || v.tenure.Unsaved()
}

// record adds to the persisted state the takeover votes that this node would publish at now. It
// reports whether they must be saved before they are sent.
func (v *Voter) record(now int64) (save bool) {
	for k := range v.nodes {
		c := &v.nodes[k]
		if vote := v.voteOn(now, k); vote != ballot.NoVote && c.gone != (vote != ballot.Alive) {
			c.gone, c.unsaved = vote != ballot.Alive, true
		} else if c.gone && !v.votesOn(k) && now >= c.aliveFrom {
			c.gone, c.unsaved = false, true // clear the vote on a former member, or the persisted list would keep growing
		}
		save = save || c.unsaved
	}
	return save
}

// Cast decides the takeover votes for this node's next row, and returns the ballot's flags and the
// votes that differ from the default. This node's own tally includes these votes from the next call
// of Control on.
func (v *Voter) Cast(now int64) (flags byte, list []ballot.Exception) {
	e, wait := v.chain.Epoch(), v.cfg.LeaseWait(v.cfg.Term)
	if !v.disk.SavesFailing() && v.record(now) {
		v.disk.Changed()
		v.Saved() // mark the votes as saved now, since the caller saves the state before it sends the row
	}
	for k := range v.nodes {
		c := &v.nodes[k]
		switch c.cast = v.voteOn(now, k); c.cast {
		case ballot.Alive:
			c.goneFrom = max(c.goneFrom, v.peers.MergedAt(k)+wait)
		case ballot.Gone, ballot.Left:
			c.aliveFrom = max(c.aliveFrom, now+wait)
			v.tenure.RecordAgainst(v.cfg.Self, k, c.cast, now+int64(v.cfg.Term-v.cfg.Guard))
		case ballot.NoVote:
		}
	}
	v.votesEnd, v.rowDue = max(v.votesEnd, now+wait), false
	if v.flags = v.flagsAt(now); v.flags&ballot.Busy != 0 {
		v.busyUntil = now + int64(v.cfg.Term)
	}
	for seat, k := range e.Roster {
		if vote := v.nodes[k].cast; vote != ballot.Alive && k != v.cfg.Self {
			list = append(list, ballot.Exception{Seat: seat, Vote: vote})
		}
	}
	for i, k := range e.ParentRoster {
		if vote := v.nodes[k].cast; vote != ballot.NoVote && !e.Members.Has(k) {
			list = append(list, ballot.Exception{Seat: len(e.Roster) + i, Vote: vote})
		}
	}
	return v.flags, list
}

func (v *Voter) flagsAt(now int64) (flags byte) {
	t := v.tenure
	if v.chain.Position() >= 0 && v.needsPromptVotes(now) {
		flags |= ballot.Busy
	}
	if t.Leaving() {
		flags |= ballot.Leaving
	}
	if t.HandedOver() && v.chain.HasSameVotes() {
		flags |= ballot.HandedOver | ballot.Final
	}
	return flags
}

// needsPromptVotes reports whether idle peers must keep renewing their votes at the full rate: this
// node's majority is about to expire, it has delegated capacity to proxies (see RenewOften), or a
// budget with takeover has demand.
func (v *Voter) needsPromptVotes(now int64) bool {
	demands := func(b *loanbook.Book) bool {
		return b.HasTakeover() && slices.ContainsFunc(b.Demand, func(d allocator.Rate) bool { return d > 0 })
	}
	expiresSoon := v.tenure.Until() < now+v.tenure.Horizon()
	return expiresSoon || now < v.renewOftenUntil || slices.ContainsFunc(v.books.All(), demands)
}

// RenewOften asks peers to renew their takeover votes at every tick, by setting ballot.Busy in this
// node's rows for one loan term.
func (v *Voter) RenewOften(now int64) { v.renewOftenUntil = now + int64(v.cfg.Term) }

// Busy reports whether, at the last tally, some node needed votes renewed at every tick.
func (v *Voter) Busy() bool { return v.begun() && v.tenure.TalliedAt() < v.busyUntil }

// Due reports whether peers are waiting for this node's takeover votes, so that its next gossip row
// should be sent soon.
func (v *Voter) Due(now int64) bool {
	if !v.Voting() || v.incarnation.Superseded() {
		return false
	}
	for k := range v.nodes {
		// Withdrawing a vote needs no new row, because the vote expires.
		if vote := v.voteOn(now, k); vote != ballot.NoVote && vote != v.nodes[k].cast {
			return true
		}
	}
	newFlags := v.flagsAt(now) &^ v.flags
	if now < v.busyUntil {
		newFlags &^= ballot.Busy
	}
	return v.rowDue || newFlags != 0
}
