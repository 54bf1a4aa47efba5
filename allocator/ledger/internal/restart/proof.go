package restart

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// TryProve marks this restarted node as proved once enough peers have recorded its new incarnation
// under the current config epoch (rule "proof"). Those peers are its witnesses. Any later epoch
// needs the acknowledgement of at least one witness, and the row that acknowledges it also reports
// this incarnation, so the restart cannot be missed.
//
// TryProve returns the witnesses. The caller must record the incarnations of other nodes that the
// witnesses' rows report.
func (l *Incarnation) TryProve(now int64) (witnesses model.Set, proved bool) {
	witnesses = l.withoutReplaced(l.currentWitnesses())
	alone := l.aloneInPair(now) && l.chain.FormerRosterKnows(witnesses, l.recovering)
	if !alone && !l.needsNoWitness(now) && !l.enoughWitnesses(witnesses) {
		return nil, false
	}
	l.proved = true
	l.recovering = false
	l.stateOutdated = false
	return witnesses, true
}

// currentWitnesses returns the members of the current epoch and of its parent that confirm this
// incarnation.
func (l *Incarnation) currentWitnesses() (w model.Set) {
	e := l.chain.Epoch()
	for k := range l.peers.Len() {
		//mutant:witness-quorum/outsider set true
		inEitherRoster := e.Members.Has(k) || e.Former.Has(k)
		if k != l.cfg.Self && inEitherRoster && l.isWitness(k) {
			w.Add(k)
		}
	}
	return w
}

// isWitness reports whether peer k confirms this node's current incarnation. Both k's newest row
// and its newest row with a full Heard vector must confirm it. The full row is needed because a
// per-peer copy omits the other nodes' incarnations, which this node must copy from the confirming
// peers.
func (l *Incarnation) isWitness(k int) bool {
	return l.confirms(l.peers.Row(k)) && l.confirms(l.peers.FullRow(k))
}

func (l *Incarnation) confirms(r *peers.Row) bool {
	//mutant:witness-has-state set true at 2
	return l.chain.KnowsThisIncarnation(r) && !r.Recovering
}

// withoutReplaced returns the witnesses (the peers that confirm this node's restart), except those
// that have restarted since, according to another witness (rule "replaced-witness").
//
// A witness W may confirm this incarnation and then lose its persisted state. W may then recover
// with the help of a majority that has not yet recorded this incarnation, so W's confirmation no
// longer stands for a record. But one node of that majority is also among this node's later
// witnesses, and its row reports W's restart.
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

// enoughWitnesses reports whether enough peers (witnesses) have confirmed this node's restart (rule
// "witness-quorum"). It requires two quorums: one of the current config epoch's members, who must
// acknowledge any child epoch, and one of the parent epoch's members, who must acknowledge any
// concurrent epoch.
//
// Once some node has activated the current epoch, the first quorum is enough. All affected nodes
// have then abandoned the concurrent epochs with lower IDs, and will wait for the current epoch's
// members before they activate one with a higher ID.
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

// quorumOf reports whether enough members of roster are witnesses, that is, have confirmed this
// node's restart. Confirmation by all the other members is always enough.
//
// A node with persisted state and its witnesses must together be half of the roster, because a
// forced removal covers fewer than half. Otherwise a removal could cover the previous incarnation
// and every witness, and no remaining node would have a record of this incarnation. A node outside
// the roster does not count itself.
//
// A node without persisted state needs a strict majority. Its lost state may have recorded the
// restart of some node x. A strict majority includes x or another of x's witnesses, so that record
// is recovered.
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
		//mutant:witness-has-state/none-needed set 0
		return roster/2 + 1
	}
	//mutant:proof set 0
	return max(1, others-roster/2)
}
