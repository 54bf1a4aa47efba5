package schedule

import "github.com/subak-io/subak/allocator/ledger"

// This file maintains the coverage counters for runs in which a restart, a loss of state and a
// forced removal coincided. Each of these events is common by itself. The counters use the
// simulator's global state, and count each run at most once.

// noteWitnesses records in p.witnesses the peers whose confirmations completed p's restart.
func (w *world) noteWitnesses(p *process) {
	p.witnesses = 0
	for k := range w.nodes {
		if vouchesFor(p.l.PeerRow(ledger.NodeID(k)), p) {
			p.witnesses |= 1 << k
		}
	}
}

func vouchesFor(r *ledger.Row, p *process) bool {
	return r != nil && !r.Recovering && int(p.name) < len(r.Heard) && r.Heard[p.name].Inc == p.l.Incarnation()
}

// countLostWitness updates the counters when the named node starts without persisted state.
func (w *world) countLostWitness(name ledger.NodeID) {
	for p := range w.running {
		switch {
		case p.witnesses>>name&1 == 1:
			w.seen.WitnessLost = 1
		case !p.l.Standing().Proved && vouchesFor(p.l.PeerRow(name), p):
			w.seen.WitnessLostEarly = 1
		}
	}
}

// countHiddenIncarnation updates the counters after p has merged the row r.
func (w *world) countHiddenIncarnation(r *ledger.Row, p *process) {
	e := p.l.Epoch()
	if !r.Acked || r.Epoch != e.ID || p.l.Active() == e.ID {
		return
	}
	for x := range w.running {
		if x.witnesses == 0 || !x.l.Usable() || !x.l.Epoch().ID.Less(e.ID) {
			continue
		}
		_, forced := e.Forced[x.name]
		if forced {
			w.seen.ForcedRunning = 1
		}
		if !r.Recovering || !w.unknown(x) {
			continue
		}
		former := p.l.PeerRow(x.name)
		if forced {
			w.seen.ForcedHidden = 1
		} else if former != nil && former.Acked && former.Epoch == e.ID {
			w.seen.AckedHidden = 1
		}
	}
}

// unknown reports whether no other running process has seen x's current incarnation.
func (w *world) unknown(x *process) bool {
	for p := range w.running {
		if p != x && p.l.HighestOf(x.name) >= x.l.Incarnation() {
			return false
		}
	}
	return true
}
