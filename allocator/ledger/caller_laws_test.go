package ledger

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/tier"
)

// A caller saves, publishes and recomputes only when the ledger says so. The check methods in this file state
// what it may rely on, during crashes, partitions, planned stops, failing disks and changes of the configuration.
// Once those end, the cluster must use its entire limit again, and become quiet without demand.
func TestACallerThatActsOnlyWhenAskedMissesNothing(t *testing.T) {
	for seed := range tier.Pick[uint64](30, 300, 3000) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newCallers(t, seed)
			for range 120 {
				if w.rand.IntN(3) == 0 {
					w.disturb()
				}
				w.round()
			}
			w.repair()
			w.wantRecovery()
		})
	}
}

func (w *callers) wantRecovery() {
	for i := range w.nodes {
		w.nodes[i].demand = 0
	}
	w.nodes[a].demand = callersLimit
	w.runUntil("node a has the entire limit, and all members have activated the newest epoch", func(n *caller) bool {
		return n.Active() == w.newest.ID && (n.id != a || slices.Min(w.shares(n)) > callersLimit-unit)
	})
	w.nodes[a].demand = 0
	w.runUntil("all members have their base and need no rows at once", func(n *caller) bool {
		for i, budget := range w.newest.Budgets {
			if n.Ceiling(w.now, i) != budget.Base[n.id] {
				return false
			}
		}
		return !n.VotesDue(w.now) && !n.Remember(w.now) && (n.Stored().Votes != nil) == w.newest.HasTakeover()
	})
}

func (w *callers) runUntil(what string, holds func(*caller) bool) {
	const rounds = 40 // eight terms
	for range rounds {
		w.round()
		if !slices.ContainsFunc(w.newest.Roster, func(m Member) bool { return !holds(&w.nodes[m.ID]) }) {
			return
		}
	}
	w.Fatalf("not after %d rounds: %s", rounds, what)
}

// shares returns the rates that a node enforces, by budget.
func (w *callers) shares(n *caller) (rates []allocator.Rate) {
	for budget := range n.Budgets() {
		rates = append(rates, n.Steps(w.now, budget, nil)[0].Rate)
	}
	return rates
}

func (w *callers) checkSum() {
	sums := map[string]allocator.Rate{}
	for i := range w.nodes {
		if n := &w.nodes[i]; n.Ledger != nil {
			for budget, rate := range w.shares(n) {
				sums[n.Epoch().Budgets[budget].Name] += rate
			}
		}
	}
	if max(sums["origin"], sums["added"]) > callersLimit {
		w.Fatalf("at %d the shares add up to %v", w.now, sums)
	}
}

// checkNextEvent calls Control. Without a new row, that changes nothing before NextEvent, which however does not
// cover the end of the wait for the votes of new members.
func (w *callers) checkNextEvent(n *caller) {
	before := w.now - int64(term/25)
	n.Control(before)
	next, standing, active := n.NextEvent(before), n.Standing(), n.Active()
	awaitsVotes := n.AwaitsVotes()
	n.Control(w.now)
	if next <= before || w.now < next && !awaitsVotes && (n.Standing() != standing || n.Active() != active) {
		w.Fatalf("node %d at %d expects an event at %d. At %d it goes from %+v to %+v", n.id, before, next, w.now, standing, n.Standing())
	}
}

// checkPublish calls Publish. The row has a new vote only if VotesDue has said so, and earlier rows do not change.
func (w *callers) checkPublish(n *caller) *Row {
	votes := func() (list [len(w.nodes)]Vote) {
		for k := range list {
			list[k] = n.VoteOf(n.id, NodeID(k))
		}
		return list
	}
	due, before := n.VotesDue(w.now), votes()
	r := n.Publish(w.now, 0)
	for k, vote := range votes() {
		if !due && vote != before[k] && vote != NoVote {
			w.Fatalf("node %d votes %v on %d, but no vote was due", n.id, vote, k)
		}
	}
	if n.VotesDue(w.now) {
		w.Fatalf("node %d has published, and votes are still due", n.id)
	}
	if n.row != nil && !reflect.DeepEqual(n.row.Sections, n.rowCopy.Sections) {
		w.Fatalf("node %d has changed its previous row from %+v to %+v", n.id, n.rowCopy, n.row)
	}
	n.row, n.rowCopy = r, &Row{}
	for _, s := range r.Sections {
		n.rowCopy.Sections = append(n.rowCopy.Sections, Section{s.Ceiling, slices.Clone(s.Demand), slices.Clone(s.Loans), slices.Clone(s.Caps)})
	}
	return r
}

// checkSaved checks that the disk has everything that the row r promises (rule "save-first").
func (w *callers) checkSaved(n *caller, r *Row) {
	is, disk := n.Stored(), n.disk
	if is.Epoch != disk.Epoch || is.Active != disk.Active || is.Recovering != disk.Recovering || is.Replaceable != disk.Replaceable ||
		!slices.Equal(is.Floors, disk.Floors) || !slices.Equal(is.Ceilings, disk.Ceilings) {
		w.Fatalf("node %d has the state %+v, and has saved %+v", n.id, is, disk)
	}
	for _, s := range r.Sections {
		for _, loan := range s.Loans {
			if !slices.Contains(disk.LentTo, w.dir.Name(loan.To)) {
				w.Fatalf("node %d lends to %d, and has saved %v", n.id, loan.To, disk.LentTo)
			}
		}
	}
	for k := range NodeID(len(w.nodes)) {
		if vote := n.VoteOf(n.id, k); vote != NoVote && slices.Contains(disk.Votes.Gone, w.dir.Name(k)) != (vote != Alive) {
			w.Fatalf("node %d votes %v on %d, and has saved %+v", n.id, vote, k, disk.Votes)
		}
	}
	if t := n.Tenure(w.now); t.On && !disk.Votes.InForce || t.HandedOver && !disk.Votes.Returning {
		w.Fatalf("node %d has %+v, and has saved %+v", n.id, t, disk.Votes)
	}
}

// checkReports checks that the methods which describe a node agree with what it enforces.
func (w *callers) checkReports(n *caller) {
	for budget, share := range w.shares(n) {
		ceiling, unlent := n.Own(w.now, budget)
		var lent, borrowed allocator.Rate
		for k := range NodeID(len(w.nodes)) {
			to, from := n.Lent(w.now, budget, k), n.Borrowed(w.now, budget, k)
			if to+from > 0 && (!n.Dealing(k) || n.Quiet()) || from > n.HeldFrom(k) {
				w.Fatalf("node %d lends %d to %d and borrows %d, but does not report that", n.id, to, k, from)
			}
			lent, borrowed = lent+to, borrowed+from
		}
		if share != unlent+borrowed || unlent != max(0, ceiling-lent) || n.Claim(w.now, budget) != max(ceiling, lent) {
			w.Fatalf("node %d enforces %d with a ceiling of %d, %d lent and %d borrowed", n.id, share, ceiling, lent, borrowed)
		}
		if p := n.Parts(w.now, budget); p != (Parts{}) && p.Hard+p.Soft-p.GivenUp+p.Taken != ceiling {
			w.Fatalf("node %d has the ceiling %d, and the parts %+v", n.id, ceiling, p)
		}
	}
}

// checkMerge calls Merge and Control. If a share changes, News says so, or the state has changed, after which a
// caller applies all Steps. The renewal of a loan is no news, even if the loan had just expired.
func (w *callers) checkMerge(n *caller, r *Row) {
	n.Control(w.now)
	before, version := w.shares(n), n.StoredVersion()
	renewed := make([]bool, len(before))
	for budget := range before {
		n.News(budget)
		was, will := n.Foresee(budget, r)
		renewed[budget] = was.Amount > 0 && was.Amount == will.Amount
	}
	if got := n.Merge(w.now, r); got != Applied && (got != Unsaved || !n.diskFails) {
		w.Fatalf("node %d merges a row of %d: %v", n.id, r.Node, got)
	}
	n.Control(w.now)
	for budget, share := range w.shares(n) {
		if share != before[budget] && !renewed[budget] && !n.News(budget) && n.StoredVersion() == version {
			w.Fatalf("the share of node %d goes from %d to %d without news", n.id, before[budget], share)
		}
	}
}
