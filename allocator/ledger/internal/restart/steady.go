package restart

import "github.com/subak-io/subak/allocator/ledger/internal/model"

// SteadyWitnesses returns the members that confirm this incarnation under the pending epoch and are
// steady (see package epochchain). A witness that is known to have restarted since is omitted,
// because it may have lost the record on which its row was based (rule "replaced-witness").
func (l *Incarnation) SteadyWitnesses() model.Set {
	w := l.withoutReplaced(l.currentWitnesses())
	for k, in := range w {
		if !in {
			continue
		}
		r := l.peers.FullRow(k)
		//mutant:steady-witnesses/any set true at 2
		w[k] = r.Inc >= l.peers.Floor(k) && r.Support.Steady()
	}
	return w
}

// MayResume reports whether a steady node may use the ceilings that it had before the restart,
// although its epoch is not active (rule "steady-witnesses"). steady is the result of
// SteadyWitnesses.
//
// Those ceilings fit every epoch that the node has acknowledged, so only a forced removal of an
// earlier incarnation can have reassigned them. The first such removal covers fewer than half of the
// roster, and so needs the acknowledgement of one of these witnesses. That witness had not adopted
// the removal when it recorded this incarnation, or it would not have been steady. Its acknowledgement
// therefore reveals the restart, and the removal then waits for this node (rule "force-one-incarnation").
func (l *Incarnation) MayResume(now int64, steady model.Set) bool {
	//mutant:steady-witnesses set true
	return l.needsNoWitness(now) || l.quorumOf(l.chain.Epoch().Members, steady)
}
