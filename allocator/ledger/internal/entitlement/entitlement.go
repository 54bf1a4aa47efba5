// Package entitlement turns the votes that a node has received into what it may use and lend.
//
// With takeover, the soft part of a base counts only while a majority votes its node
// alive. While a majority votes the node gone, the others divide that part. After a
// handover they divide the whole base. The result is a list of steps in each book, which
// end by themselves when the votes do. A Tenure has one owner.
package entitlement

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
	"github.com/subak-io/subak/allocator/ledger/internal/persist"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
)

// Tenure is the count of votes at one node.
type Tenure struct {
	cfg         model.Config
	peers       *peers.Table
	chain       *epochchain.Chain
	incarnation *restart.Incarnation
	books       *loanbook.Books
	disk        *persist.State

	// These last as long as the process.
	leaving                    bool
	handOverFrom, portionsFrom int64

	count
}

// count is what lasts from Begin to End. It is zero without takeover.
type count struct {
	nodes []votesOn
	now   int64 // of the last tally

	// rosters are the active epoch, if this life has a ceiling from it, and the epochs that
	// the node has bound itself to since (rule "both-rosters").
	rosters    []electorate
	returning  bool // no hard part before the next tenure (rule "handover-ends")
	returned   bool // see Unsaved
	handedOver bool

	stale   bool    // the fields below, and each book's steps, need a tally
	until   int64   // the soft part counts until then
	ends    []int64 // ascending: until, and when majorities against other nodes end
	absent  int     // number of those nodes
	horizon int64   // capacity that ends sooner than this is not lent

	sorted []int64         // scratch of majority
	steps  []loanbook.Step // scratch of govern
}

// votesOn says when the votes that concern one other node end for this node.
type votesOn struct {
	supports             int64   // its vote that this node is alive
	goneVotes, leftVotes []int64 // on it, by voter
	goneUntil, leftUntil int64   // majorities of those
}

// New returns a Tenure that counts nothing before Begin.
func New(cfg model.Config, t *peers.Table, c *epochchain.Chain, l *restart.Incarnation, s *loanbook.Books, d *persist.State) *Tenure {
	return &Tenure{cfg: cfg, peers: t, chain: c, incarnation: l, books: s, disk: d}
}

// Begin starts to count, from no votes. returning says that the others may be using the
// whole base.
func (t *Tenure) Begin(now int64, returning bool) {
	t.count = count{now: now, returning: returning, stale: true, until: model.Never}
	t.Grow()
	if t.chain.IsActive() {
		t.bindRoster()
	}
}

// End stops counting.
func (t *Tenure) End() { t.count = count{} }

func (t *Tenure) counting() bool { return t.nodes != nil }

// Grow makes room for all nodes of the table. Call it only between Begin and End.
func (t *Tenure) Grow() {
	for len(t.nodes) < t.peers.Len() {
		t.nodes = append(t.nodes, votesOn{supports: model.Never, goneUntil: model.Never, leftUntil: model.Never})
	}
}

// RecordAlive records that the voter votes this node alive, until end.
func (t *Tenure) RecordAlive(voter int, end int64) {
	if c := &t.nodes[voter]; end > c.supports {
		c.supports, t.stale = end, true
	}
}

// RecordAgainst records a vote against k that this node may rely on until end.
func (t *Tenure) RecordAgainst(voter, k int, v ballot.Vote, end int64) {
	extend := func(votes []int64) []int64 {
		for len(votes) <= voter {
			votes = append(votes, model.Never)
		}
		votes[voter], t.stale = max(votes[voter], end), true
		return votes
	}
	c := &t.nodes[k]
	if v == ballot.Gone || v == ballot.Left {
		c.goneVotes = extend(c.goneVotes)
	}
	if v == ballot.Left {
		c.leftVotes = extend(c.leftVotes)
	}
}

// Recount makes the next Tally count again, though no vote has changed.
func (t *Tenure) Recount() { t.stale = true }

// Tally turns the votes into each book's own steps. Between two changes of epoch these
// only grow, so loans and quotas that fit them once always do.
func (t *Tenure) Tally(now int64) {
	if !t.counting() {
		return
	}
	recount := t.stale || t.now < t.portionsFrom || len(t.ends) > 0 && now >= t.ends[0]
	t.now, t.stale = now, false
	if recount {
		t.countMajorities(now)
	}
	if t.returning && !t.handedOver && now < t.until && t.incarnation.Usable() && t.rostersComplete() {
		t.returning, t.returned, recount = false, true, true
	}
	if recount {
		for _, b := range t.books.All() {
			t.updateSteps(now, b)
		}
	}
}

func (t *Tenure) countMajorities(now int64) {
	t.until = t.majority(t.support)
	t.ends, t.absent = append(t.ends[:0], t.until), 0
	term := t.cfg.Term
	var lastVotes []int64 // the nodes behind one partition mostly have the same votes
	var lastEnd int64
	majority := func(votes *[]int64) int64 {
		if len(*votes) == 0 || slices.Max(*votes) <= now {
			*votes = nil
			return model.Never
		}
		if !slices.Equal(*votes, lastVotes) {
			lastVotes, lastEnd = *votes, t.majority(func(k int) int64 {
				if k < len(*votes) {
					return (*votes)[k]
				}
				return model.Never
			})
		}
		if lastEnd == model.Forever { // takeover is not in force
			return model.Never
		}
		t.ends = append(t.ends, lastEnd)
		return lastEnd
	}
	for k := range t.nodes {
		c := &t.nodes[k]
		c.goneUntil, c.leftUntil = majority(&c.goneVotes), majority(&c.leftVotes)
		if now < c.goneUntil {
			t.absent++
		}
		if now < c.supports {
			term = min(term, t.peers.Row(k).Term)
		}
	}
	t.horizon = int64(term / 4)
	t.ends = slices.DeleteFunc(t.ends, func(end int64) bool { return end <= now || end == model.Forever })
	slices.Sort(t.ends)
	t.ends = slices.Compact(t.ends)
}

// support is when k's vote that this node is alive ends.
func (t *Tenure) support(k int) int64 {
	if k == t.cfg.Self {
		return model.Forever
	}
	return t.nodes[k].supports
}

// Until returns when the soft part stops counting, unless votes are renewed.
func (t *Tenure) Until() int64 { return t.until }

// Horizon returns how long capacity must last to be lent.
func (t *Tenure) Horizon() int64 { return t.horizon }

// TalliedAt returns the time of the last Tally.
func (t *Tenure) TalliedAt() int64 { return t.now }

// Verdict returns Gone or Left while there is a majority of such votes on k.
func (t *Tenure) Verdict(now int64, k int) ballot.Vote {
	switch {
	case !t.counting() || k >= len(t.nodes) || now >= t.nodes[k].goneUntil:
		return ballot.NoVote
	case now < t.nodes[k].leftUntil && t.chain.IsActive():
		return ballot.Left
	}
	return ballot.Gone
}

// NextEvent returns when the next Tally or TryHandOver is due.
func (t *Tenure) NextEvent(now int64) int64 {
	if t.stale {
		return now + 1 // the own votes of the last row are not counted yet
	}
	next := model.Ahead(now, t.portionsFrom)
	for _, end := range t.ends {
		next = min(next, model.Ahead(now, end))
	}
	if t.leaving {
		next = min(next, model.Ahead(now, t.handOverFrom))
	}
	return next
}
