package restart

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// TryProve marks the node as proved once enough peers under the current epoch (its witnesses) have
// recorded this incarnation (rule "proof"). Any later epoch needs the acknowledgement of some
// witness, and that row then reports this incarnation. It returns the witnesses; the caller must
// record the other nodes' incarnations that they report.
func (l *Incarnation) TryProve(now int64) (witnesses model.Set, proved bool) {
	witnesses = l.withoutReplaced(l.currentWitnesses())
	if alone := l.aloneInPair(now) && l.chain.FormerRosterKnows(witnesses, l.recovering); !alone && !l.enoughWitnesses(witnesses) {
		return nil, false
	}
	l.proved, l.recovering, l.stateOutdated = true, false, false
	return witnesses, true
}

// currentWitnesses returns the members of the current epoch and of its parent that confirm this
// incarnation.
func (l *Incarnation) currentWitnesses() (w model.Set) {
	e := l.chain.Epoch()
	for k := range l.peers.Len() {
		//mutant:witness-quorum/outsider set true at 2
		if k != l.cfg.Self && (e.Members.Has(k) || e.Former.Has(k)) && l.isWitness(k) {
			w.Add(k)
		}
	}
	return w
}

// isWitness reports whether k confirms this incarnation. k's newest row may be a per-peer copy,
// which omits the other nodes' incarnations, so its newest full row must confirm it too.
func (l *Incarnation) isWitness(k int) bool {
	return l.confirms(l.peers.Row(k)) && l.confirms(l.peers.FullRow(k))
}

func (l *Incarnation) confirms(r *peers.Row) bool {
	//mutant:witness-remembers set true at 2
	return l.chain.KnowsThisIncarnation(r) && !r.Recovering
}

// withoutReplaced removes each witness for which another witness reports a later incarnation (rule
// "replaced-witness").
//
// A witness may confirm this incarnation, lose its persisted state, and be proved by a majority
// that has not yet recorded this incarnation. Fewer nodes then have a record of it than have
// confirmed it. But one node of that majority is among the later witnesses, and reports the first
// witness's restart.
func (l *Incarnation) withoutReplaced(witnesses model.Set) model.Set {
	kept := slices.Clone(witnesses)
	for k := range witnesses {
		for x := range witnesses {
			if witnesses[k] && witnesses[x] && l.peers.FullRow(k).HeardOf(x).Inc > l.peers.FullRow(x).Inc {
				//mutant:replaced-witness drop
				kept[x] = false
			}
		}
	}
	return kept
}

// enoughWitnesses implements rule "witness-quorum". It requires a quorum of the epoch's members,
// which must acknowledge any child epoch, and a quorum of the parent's members, which must
// acknowledge any concurrent epoch. The first is enough once some node has activated the epoch: all
// affected nodes have then moved past the lower concurrent epochs, and add this epoch's members to
// the wait sets of higher ones.
func (l *Incarnation) enoughWitnesses(witnesses model.Set) bool {
	e := l.chain.Epoch()
	//mutant:former-roster set false at 2
	if !l.quorumOf(e.Members, witnesses) || !l.chain.FormerRosterKnows(witnesses, l.recovering) {
		return false
	}
	for k, in := range witnesses {
		if in && l.chain.ShowsActive(l.peers.FullRow(k)) {
			return true
		}
	}
	return l.chain.IsActive() || l.quorumOf(e.Former, witnesses)
}

// quorumOf reports whether enough members of a roster are among the witnesses. All the other
// members are always enough.
//
// A node with persisted state and its witnesses must together be half of the roster, because a
// forced removal covers fewer than half. Otherwise a removal could cover the previous incarnation
// and every witness, and no remaining node would have a record of this incarnation. A node outside
// the roster does not count itself.
//
// A node without persisted state needs a strict majority. If it had been a witness itself, that
// majority contains the node that it confirmed, or another of that node's witnesses.
//
// A node with persisted state needs no witness if it is the only member, or one of two under an
// inactive epoch: no change could have been made without it. A node without persisted state is
// never proved alone, because the cluster may have had more members.
func (l *Incarnation) quorumOf(roster, witnesses model.Set) bool {
	total := roster.Count()
	others := total
	if roster.Has(l.cfg.Self) {
		others--
	}
	switch {
	case others == 0:
		return !l.recovering
	case !l.recovering && others < total && total <= 2 && !l.chain.IsActive():
		return true
	}
	have := 0
	for k := range witnesses {
		//mutant:witness-quorum/outsider set true at 2
		if witnesses[k] && roster.Has(k) {
			have++
		}
	}
	//mutant:witness-quorum set 1 at 2
	return have >= min(l.quorum(total, others), others)
}

func (l *Incarnation) quorum(roster, others int) int {
	if l.recovering {
		//mutant:witness-remembers/none-needed set 0
		return roster/2 + 1
	}
	//mutant:proof set 0
	return max(1, others-roster/2)
}
