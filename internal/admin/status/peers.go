package status

import (
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// logPeers logs each member that stops being live, becomes live again, or leaves the roster.
func (b *Reporter) logPeers(v *view) {
	if v.Provisional || v.Leaving {
		return
	}
	var seen api.Status
	live := make(map[string]bool, len(b.live))
	for i, m := range v.ledger.Members {
		name := v.Core.NodeName(m.Node)
		was, known := b.live[name]
		if m.Self || !known && !m.Live { // peers that were never live are reported by the readiness check
			continue
		}
		live[name] = m.Live
		switch {
		case was && !m.Live:
			if seen.Members == nil {
				v.members(&seen)
			}
			b.noteLoss(v, name, seen.Members[i].Absence(v.Config.LiveFor()), m.Age)
		case known && !was && m.Live:
			b.log.Info("a peer is back", "peer", name)
		}
	}
	for name := range b.live {
		if _, stays := live[name]; !stays {
			b.log.Info("a peer is no longer in the roster", "peer", name)
		}
	}
	b.live = live
}

func (b *Reporter) noteLoss(v *view, peer string, cause api.Cause, silent time.Duration) {
	if cause == api.CauseStopped {
		b.log.Info("a peer has stopped", "peer", peer)
		return
	}
	b.countLoss(v, peer)
	b.log.Warn("a peer is lost; subak status shows the effect on capacity", "peer", peer, "cause", string(cause), "silent_for", silent.Round(100*time.Millisecond))
}
