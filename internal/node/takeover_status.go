package node

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/member"
)

// takeoverStatus is nil for a budget without takeover. Loop only.
func (n *Node) takeoverStatus(now int64, b *core.Budget) *api.Takeover {
	led := n.core.Ledger()
	tenure := led.Tenure(now)
	if b.Doc.TakeoverPPM == nil || !tenure.On {
		return nil
	}
	parts := led.Parts(now, b.Index)
	e := n.core.Epoch()
	if at := n.core.Position(); at >= 0 && n.fenced() {
		base := e.Budgets[b.Index].Base[at]
		parts = ledger.Parts{Soft: base, GivenUp: base}
	}
	t := &api.Takeover{
		Percent: float64(*b.Doc.TakeoverPPM) / 10_000, Tenure: tenure.Held, Votes: tenure.Votes, VotesNeeded: tenure.Needed, HandedOver: tenure.HandedOver,
		Hard: units(parts.Hard), Soft: units(parts.Soft), GivenUp: units(parts.GivenUp), Taken: units(parts.Taken),
	}
	if at := e.TieBreaker(); at >= 0 {
		t.TieBreaker = n.core.NodeName(e.Roster[at].ID)
	}
	if len(e.Roster) >= member.CrashTolerant {
		t.HardFor = n.removeAfter().Seconds()
	}
	for _, p := range led.Portions(now, b.Index) {
		t.Portions = append(t.Portions, api.Portion{From: n.core.NodeName(p.From), To: n.core.NodeName(p.To), Amount: units(p.Amount)})
	}
	t.Describe(shownUnit(b))
	return t
}

// takeoverWords are the sentences that explain adds for the node at roster position i.
func (n *Node) takeoverWords(now int64, b *core.Budget, i int) (words []string) {
	t, e := n.takeoverStatus(now, b), n.core.Epoch()
	if t == nil {
		return nil
	}
	if has, base := b.View.Ceilings[i], e.Budgets[b.Index].Base[i]; len(t.Words) > 0 && has > 0 && has != base {
		words = append(words, fmt.Sprintf("The base above includes takeover: over all classes, %s has %s instead of its configured %s.",
			n.core.NodeName(e.Roster[i].ID), api.RateWords(units(has), shownUnit(b)), api.RateWords(units(base), shownUnit(b))))
	}
	for _, w := range t.Words {
		words = append(words, w+".")
	}
	return words
}

// inMinority reports whether this node hears at most half of a roster in which majorities matter.
func (n *Node) inMinority(l *ledger.Status) bool {
	live := 0
	for _, m := range l.Members {
		if m.Live || m.Self {
			live++
		}
	}
	return 2*live <= len(l.Members) && (n.automatic() || n.core.Epoch().HasTakeover())
}

// noteUnheard keeps a node that is cut off from calling all others down.
func (n *Node) noteUnheard(s *api.Status, l *ledger.Status) {
	if !n.inMinority(l) {
		return
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.Absence(n.liveFor()).Silent() {
			m.Note = api.UnheardHere
		}
	}
}

// adviseOnAbsence completes the advice on absent nodes with what can be done in this cluster.
func (n *Node) adviseOnAbsence(b *core.Budget, l *ledger.Status, idle *api.Idle) {
	if !idle.Cause.Silent() && idle.Cause != api.CauseStopped {
		return
	}
	now := n.clock.Now()
	switch _, remedy := n.core.Silent(now); {
	case remedy == core.Removal:
		idle.Fix = n.remedyWords(now)
		return
	case n.inMinority(l) && idle.Cause.Silent():
		idle.DescribeFromMinority(shownUnit(b), time.Now())
	case b.Doc.TakeoverPPM != nil && *b.Doc.TakeoverPPM < allocator.Whole && idle.Cause.Silent():
		idle.Fix = fmt.Sprintf("Takeover leaves %g%% of a base to its node. %s", float64(allocator.Whole-*b.Doc.TakeoverPPM)/10_000, idle.Fix)
	}
	idle.Advise(n.remedyWords(now))
}

// outOfPool is how much of the base at roster position i neither that node nor others
// bring to the pool.
func (n *Node) outOfPool(b *core.Budget, l *ledger.Status, i int) allocator.Rate {
	out := n.notBrought(b, l, i)
	if out == 0 {
		return 0
	}
	for _, p := range n.core.Ledger().Portions(n.clock.Now(), b.Index) {
		if p.From == l.Members[i].Node {
			out -= p.Amount + 1 // portions are rounded down
		}
	}
	return max(out, 0)
}

// lacksVotes reports whether a live member is without its soft part. Peers do not say so,
// but they share this node's side of a partition, or have yet to get its vote.
func (n *Node) lacksVotes(m *ledger.MemberStatus) bool {
	led := n.core.Ledger()
	t := led.Tenure(n.clock.Now())
	if !t.On || !led.Usable() || t.HandedOver || n.core.Position() < 0 {
		return false
	}
	return !t.Held || !m.Self && led.VoteOf(n.core.Epoch().Roster[n.core.Position()].ID, m.Node) != ledger.Alive
}
