package restart

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// TryProve proves an unproved node once enough witnesses under the current epoch know this
// life (rule "proof"). Any later epoch needs a witness's acknowledgement, which then reports
// this life. It returns the witnesses, from whom the node must learn which lives have ended.
func (l *Incarnation) TryProve(now int64) (witnesses model.Set, proved bool) {
	witnesses = l.withoutReplaced(l.currentWitnesses())
	if alone := l.aloneInPair(now) && l.chain.FormerRosterKnows(witnesses, l.recovering); !alone && !l.enoughWitnesses(witnesses) {
		return nil, false
	}
	l.proved, l.recovering, l.stateOutdated = true, false, false
	return witnesses, true
}

// currentWitnesses are the members of the current epoch and of its parent that vouch.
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

// isWitness reports whether k vouches for this life. Its newest row may be a copy for one
// peer, which omits the other lives, so its newest whole row must vouch too.
func (l *Incarnation) isWitness(k int) bool {
	return l.confirms(l.peers.Row(k)) && l.confirms(l.peers.FullRow(k))
}

func (l *Incarnation) confirms(r *peers.Row) bool {
	//mutant:witness-remembers set true at 2
	return l.chain.KnowsThisIncarnation(r) && !r.Recovering
}

// withoutReplaced is rule "replaced-witness": a witness does not count once another
// witness has heard of a later life of it.
//
// A witness may vouch, lose its memory and be proved by a majority that has not
// heard of this life yet. Fewer nodes then know this life than have vouched for it.
// But one of that majority is among the later witnesses, and tells of the restart.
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

// enoughWitnesses is rule "witness-quorum". It requires a quorum of the epoch's members,
// who must acknowledge any child, and of the parent's, who must acknowledge any sibling.
// The first is enough once the epoch is active somewhere: all concerned are then past its
// lower siblings, and carry its roster into the wait sets of higher ones.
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

// quorumOf reports whether enough members of a roster are among the witnesses. All the
// other members are always enough.
//
// A node with memory and its witnesses must together be half of the roster, because a
// forced removal covers fewer than half. Otherwise one could cover the former life and
// every witness, and no remaining node would know of this life. A node outside the roster
// does not count itself.
//
// A node without memory needs a strict majority. If it had been a witness itself, that
// majority contains the node it vouched for or another of that node's witnesses.
//
// A node with memory needs no witness if it is the only member, or one of two under an
// inactive epoch: no change could have been made without it. A node without memory is
// never proved alone, because it may have forgotten a larger roster.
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
