package ledger

import "github.com/subak-io/subak/allocator"

// VoteOf returns voter's takeover vote on node about, from voter's newest row regardless of its
// age. voter may be this node.
func (l *Ledger) VoteOf(voter, about NodeID) Vote {
	return l.voter.VoteOf(int(voter), int(about))
}

// Verdict returns Gone or Left while this node has received a majority of such takeover votes on k,
// and NoVote otherwise. It counts the votes merged before the last Control.
func (l *Ledger) Verdict(now int64, k NodeID) Vote { return l.tenure.Verdict(now, int(k)) }

// VotesDue reports whether peers are waiting for the takeover votes in this node's next row. If so,
// publish soon.
func (l *Ledger) VotesDue(now int64) bool { return l.voter.Due(now) }

// RenewOften asks peers to renew their takeover votes for this node at every tick during the next
// loan term, as they do while this node has demand. The votes are then always far enough from
// expiry that this node can delegate capacity to a proxy.
func (l *Ledger) RenewOften(now int64) { l.voter.RenewOften(now) }

// AwaitsVotes reports whether this node has yet to make its takeover capacity depend on a majority
// of the adopted config epoch's members. Until it has, it cannot acknowledge that epoch (rule
// "both-rosters"). When it does, the rates from Steps may fall.
func (l *Ledger) AwaitsVotes() bool { return l.tenure.Unbound() }

// Leave begins a planned stop. In the budgets that have takeover, the node recalls its loans and
// then hands its entire base to the other nodes for the rest of this incarnation. Keep publishing
// while [Ledger.HandingOver] is true.
func (l *Ledger) Leave() { l.tenure.Leave() }

// HandingOver reports whether a leaving node should keep running: it can hand over its base within
// a term, and some live member has not yet confirmed the handover.
func (l *Ledger) HandingOver(now int64) bool { return l.voter.HandingOver(now) }

// HasLeft reports whether the incarnation [Ledger.HighestOf](k) has handed over in a planned stop. If
// entirely is set, that covers every budget and k's next restart needs witnesses, so the incarnation may be
// declared dead at once, even if it still runs (rule "retire-after-handover").
func (l *Ledger) HasLeft(k NodeID) (left, entirely bool) {
	left, final := l.voter.HasLeft(int(k))
	//mutant:retire-after-handover set true at 2
	entirely = final && l.chain.AllBudgetsKeepTakeover()
	return left, entirely
}

// DeferHandover keeps a leaving node from handing its base to the other nodes until the given time.
// The caller chooses a time by which proxies have stopped using the capacity delegated to them from
// that base.
func (l *Ledger) DeferHandover(until int64) { l.tenure.DeferHandover(until) }

// DeferPortions keeps this node from taking over absent nodes' bases until the given time. The
// previous incarnation may have delegated taken-over capacity to proxies, so the caller chooses a
// time by which those delegations have expired. Call it before Control.
func (l *Ledger) DeferPortions(until int64) { l.tenure.DeferPortions(until) }

// Tenure is the state of the takeover votes on a node. A node has tenure while a majority votes it
// alive. The value is zero without takeover.
type Tenure struct {
	On   bool // takeover is in force at this node
	Held bool // a majority votes the node alive, so it may use all of its own capacity
	// Until is when tenure ends unless votes are renewed, or math.MaxInt64 if the node needs no
	// votes.
	Until int64
	// Votes is the number of members that vote this node alive, and Needed the size of a majority.
	// During a membership change, the node needs a majority of several rosters; the numbers then
	// refer to the roster in which Votes - Needed is smallest.
	Votes, Needed int
	// Returning is set after a planned stop or a start without persisted state, when other nodes
	// may be using all of this node's capacity. The node then uses none of its own until a majority
	// votes it alive.
	Returning           bool
	Leaving, HandedOver bool
}

// Tenure returns the state of the takeover votes on this node at now.
func (l *Ledger) Tenure(now int64) Tenure {
	t := l.tenure
	if !t.InForce() {
		return Tenure{}
	}
	s := Tenure{On: true, Returning: t.Returning() && !t.HandedOver(), Leaving: t.Leaving(), HandedOver: t.HandedOver()}
	if now < t.Until() && !s.HandedOver {
		s.Held, s.Until = true, t.Until()
	}
	s.Votes, s.Needed = t.Votes(now)
	return s
}

// Parts breaks down the effect of takeover on one budget at one node. The ceiling in force is Hard
// + Soft - GivenUp + Taken.
type Parts struct {
	Hard, Soft allocator.Rate // Hard is the part of the node's base that needs no votes; Soft needs a majority of alive votes
	GivenUp    allocator.Rate // unusable part of the base, for lack of votes or after a handover
	Taken      allocator.Rate // taken over from the bases of absent nodes
}

// Parts returns the effect of takeover on this node's ceiling of budget b. It is zero without
// takeover, and while the base is not usable.
func (l *Ledger) Parts(now int64, b int) Parts {
	bk := l.book(b)
	if !bk.HasTakeover() || !l.incarnation.Usable() {
		return Parts{}
	}
	hard, _ := l.tenure.HardPart(bk)
	own, ceiling := bk.OwnAt(now), bk.Ceiling()
	return Parts{hard, ceiling - hard, max(0, ceiling-own), max(0, own-ceiling)}
}

// Portion is the part of an absent node's base that another node may use.
type Portion struct {
	From, To NodeID
	Amount   allocator.Rate
}

// Portions returns how the bases of absent nodes in budget b are divided, according to the votes
// that this node has received and the active epoch. It lists only this node and live nodes that
// report a ceiling above their base, and is empty while this node takes no portion.
func (l *Ledger) Portions(now int64, b int) (list []Portion) {
	if l.Parts(now, b).Taken > 0 {
		l.tenure.EachPortion(now, l.book(b), func(from, to int, amount allocator.Rate) {
			list = append(list, Portion{NodeID(from), NodeID(to), amount})
		})
	}
	return list
}
