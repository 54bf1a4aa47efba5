package takeover

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Merge records the takeover votes in r, the newest gossip row from node voter.
func (v *Voter) Merge(now int64, voter int, r *peers.Row) {
	if !v.begun() {
		return
	}
	if r.Ballot.Has(ballot.Busy) {
		v.rowDue = v.rowDue || now >= v.busyUntil
		v.busyUntil = now + int64(v.cfg.Term)
	}
	v.mergeHandover(voter, r)
	sent, ok := v.peers.Sent(r.Echo)
	if !ok {
		return
	}
	v.nodes[voter].echo = max(v.nodes[voter].echo, sent)
	if v.peers.Distrusted(voter) {
		return
	}
	//mutant:vote-from-send set $1 at 1
	end := v.cfg.TermEnd(sent, r.Term)
	e := r.Layout.Epoch()
	alive := r.Ballot.On(e, v.cfg.Self) == ballot.Alive
	if alive {
		v.tenure.RecordAlive(voter, end)
	}
	// Count a row's votes against other nodes only if the row also votes this node alive. Whenever
	// this node sees a majority against another node, it then also has a majority of alive votes
	// itself (rule "portions").
	//mutant:portions/no-tenure set true
	if alive {
		r.Ballot.Each(e, func(k int, vote ballot.Vote) {
			if vote == ballot.Left && !v.chain.AcceptsHandoversUnder(e) {
				vote = ballot.Gone
			}
			v.tenure.RecordAgainst(voter, k, vote, end)
		})
	}
}

// mergeHandover records that node k, the publisher of r, is making a planned stop or has handed
// over its base. A handover counts only if r acknowledges this node's current incarnation.
// Otherwise r may be outdated: k may have restarted since, and an earlier incarnation of this node
// may already have voted it alive (rule "handover-ends").
func (v *Voter) mergeHandover(k int, r *peers.Row) {
	if r.Ballot.Has(ballot.Leaving) && v.books.BorrowedFrom(k) > 0 && !v.tenure.Leaving() {
		v.rowDue = true // the leaving peer has recalled its loans, and waits for this node's acknowledgement
	}
	//mutant:handover-ends/old-row set true at 3
	if r.Ballot.Has(ballot.HandedOver) && v.chain.AcceptsHandoversUnder(r.Layout.Epoch()) && r.Echo.Inc == v.peers.Own().Inc {
		v.nodes[k].left, v.nodes[k].final = true, r.Ballot.Has(ballot.Final)
	}
}

// NewIncarnation records that node k has restarted. If k had handed over its base in a planned
// stop, that handover ends.
func (v *Voter) NewIncarnation(k int) {
	if v.begun() {
		v.nodes[k].left = false
	}
}

// HasLeft reports whether the newest incarnation of k that any peer has reported has handed over, and
// whether it has ruled out a quick restart.
func (v *Voter) HasLeft(k int) (left, final bool) {
	//mutant:retire-after-handover/returned set true at 3
	left = k < len(v.nodes) && v.nodes[k].left && v.peers.Highest(k) == v.peers.Floor(k)
	return left, left && v.nodes[k].final
}

// VoteOf returns the vote in the voter's newest row. The voter may be this node.
func (v *Voter) VoteOf(voter, about int) ballot.Vote {
	switch {
	case !v.Voting() || voter == about || max(voter, about) >= len(v.nodes):
	case voter == v.cfg.Self:
		return v.nodes[about].cast
	case v.peers.Row(voter) != nil:
		r := v.peers.Row(voter)
		return r.Ballot.On(r.Layout.Epoch(), about)
	}
	return ballot.NoVote
}

// HandingOver reports whether a live member has yet to confirm that this stopping node has handed
// over its base.
func (v *Voter) HandingOver(now int64) bool {
	return v.tenure.HandsOverSoon(now) && slices.ContainsFunc(v.chain.Epoch().Roster, func(k int) bool {
		return k != v.cfg.Self && v.peers.Live(now, k) && v.VoteOf(k, v.cfg.Self) == ballot.Alive &&
			!v.peers.Row(k).Ballot.Has(ballot.Leaving)
	})
}
