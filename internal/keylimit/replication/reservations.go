package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// reserve records a part's reservation, and reports whether the table had space.
func (o *owner) reserve(p *wire.Part) bool {
	var k count.Key
	o.openPart(&k, p)
	free := k.Remaining - o.counts.Margins(o.now, p.ID)
	return o.counts.Reserve(o.now, p.ID, p.Reservation, p.Cost, levelOf(&p.Rule, free))
}

// openReservations returns a ticket for each reservation that it could record. The request passes
// either way: without a ticket, the caller charges the margin to the count.
func (o *owner) openReservations(m *wire.Command, states []wire.PartResult) {
	for i := range m.Parts {
		if p := &m.Parts[i]; p.Reserves() && o.counts.Held(o.now, p.ID).Holds < count.MaxHolds && o.reserve(p) {
			states[i].Ticket = p.Reservation.Ticket
		}
	}
}

// levelOf returns the table.Shard.Level of a key that has so many free units.
func levelOf(r *count.Rule, free int64) int64 {
	return count.LevelOf(r.Capacity()-free, r.Capacity())
}

// awaitsDebt reports whether a command must wait until this node has sent a cost that it owes to one
// of the counts. Otherwise a margin could be freed, or another call admitted,
// before the owner knows that cost. The wait ends with the token request that is in flight.
func (cm *commander) awaitsDebt(call *Call) bool {
	return slices.ContainsFunc(call.Parts, func(p wire.Part) bool {
		rk := cm.requester.keys[p.ID]
		return p.Reserves() && !p.Rule.Strict && rk != nil && rk.debt > 0
	})
}

// sendPostponed sends the commands that no longer await a debt.
func (cm *commander) sendPostponed() {
	if !cm.postponed {
		return
	}
	cm.postponed = false
	for _, call := range cm.calls {
		if !call.finished && call.attempt == nil {
			cm.send(call, call.relayed || call.Forwarded)
		}
	}
}
