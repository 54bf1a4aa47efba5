package ledger

import "github.com/subak-io/subak/allocator"

// Vote is what a row says of another member. The numbers are part of the wire format.
type Vote uint8

// The votes.
const (
	NoVote Vote = iota
	Alive       // the member may use its soft part
	Gone        // the others may use its soft part
	Left        // it has handed over: the others may use its whole base
)

// String names the vote for logs and metrics.
func (v Vote) String() string { return [...]string{"none", "alive", "gone", "left"}[v&3] }

// VoteOf returns the vote in the voter's newest row, however old. The voter may be this node.
func (l *Ledger) VoteOf(voter, about NodeID) Vote {
	return Vote(l.voter.VoteOf(int(voter), int(about)))
}

// Verdict returns Gone or Left while this node has a majority of such votes on k, and
// NoVote otherwise. It counts the votes merged before the last Control.
func (l *Ledger) Verdict(now int64, k NodeID) Vote { return Vote(l.tenure.Verdict(now, int(k))) }

// VotesDue reports whether peers are waiting for the votes of the next row. Publish soon.
func (l *Ledger) VotesDue(now int64) bool { return l.voter.Due(now) }

// RenewOften asks peers to renew their votes at every tick for the next term, as they do
// while this node has demand. Tenure then reaches far enough ahead to pass capacity on.
func (l *Ledger) RenewOften(now int64) { l.voter.RenewOften(now) }

// AwaitsVotes reports whether this node has yet to bind itself to the adopted epoch, and
// so cannot acknowledge it. When it does, Steps may fall.
func (l *Ledger) AwaitsVotes() bool { return l.tenure.Unbound() }

// Leave begins a planned stop. In the budgets that have takeover, the node recalls its
// loans and then gives its whole base to the others for the rest of this life. Keep
// publishing while [Ledger.HandingOver] is true.
func (l *Ledger) Leave() { l.tenure.Leave() }

// HandingOver reports whether a leaving node should keep running: it can hand over within
// a term, and some member that it hears has not confirmed that yet.
func (l *Ledger) HandingOver(now int64) bool { return l.voter.HandingOver(now) }

// DeferHandover delays the handover until the given time, when other data planes no longer
// use this node's base.
func (l *Ledger) DeferHandover(until int64) { l.tenure.DeferHandover(until) }

// DeferPortions keeps this node from using other nodes' bases until the given time, when
// other data planes no longer use the former life's portions. Call it before Control.
func (l *Ledger) DeferPortions(until int64) { l.tenure.DeferPortions(until) }

// Tenure is where a node stands with the votes on it. It is zero without takeover.
type Tenure struct {
	On   bool // takeover is in force at this node
	Held bool // its soft part counts
	// Until is when that ends unless votes are renewed: math.MaxInt64 if it needs none.
	Until int64
	// Votes for it and votes needed, in the roster where it has the fewest to spare.
	Votes, Needed int
	// Returning: it has no base at all until it gets tenure, after a handover or a start
	// without memory.
	Returning           bool
	Leaving, HandedOver bool
}

// Tenure returns this node's tenure at now.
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

// Parts says what takeover does to one budget at one node. The ceiling in force is
// Hard + Soft - GivenUp + Taken.
type Parts struct {
	Hard, Soft allocator.Rate // of its base: without and with a need for votes
	GivenUp    allocator.Rate // of its base, for lack of tenure or by a handover
	Taken      allocator.Rate // of the bases of absent nodes
}

// Parts returns this node's parts of budget b. They are zero without takeover, and while
// the base is not usable.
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

// Portions returns how the bases of absent nodes in budget b are divided, by this node's
// verdicts and the active epoch. It lists only this node and live nodes that report more
// than their base, and nothing while this node takes no portion.
func (l *Ledger) Portions(now int64, b int) (list []Portion) {
	if l.Parts(now, b).Taken > 0 {
		l.tenure.EachPortion(now, l.book(b), func(from, to int, amount allocator.Rate) {
			list = append(list, Portion{NodeID(from), NodeID(to), amount})
		})
	}
	return list
}
