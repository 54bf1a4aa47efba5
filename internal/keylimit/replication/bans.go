package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A ban begins only at a request that one central limiter would refuse. A side that lacks some parts refuses earlier, so
// it counts the units that it has refused as if the missing parts had admitted them (rule "ban-at-the-amount"). Only the
// side with the majority does, because the part of another may be so small that ordinary clients keep being refused.

// refusalsFlip turns the ID of a key's count into that of its refused units, which is in the same slot.
const refusalsFlip = 1 << 40

// earnsBan takes a part that was refused as spent. It reports whether the part would be refused with all holds freed
// and all members present. Otherwise it counts the part among the refused units, and postpones its retry.
func (o *owner) earnsBan(p *wire.Part, state *wire.PartResult) bool {
	var own, refused count.Key
	o.openPart(&own, p)
	need := p.Cost + p.Reservation.Margin
	if !own.Rule().IsDivided() && !o.fitsWithoutHolds(p.ID, own.Unrestricted(), need) {
		return true
	}
	if side := o.sideOf(p.ID, &p.Rule); !p.Rule.Conserved() || side.Part == count.Whole || !side.RoundsUp {
		return false
	}
	// A divided bucket does not show what the whole one would hold, so its refused units alone must empty one.
	rule, known := p.Rule, int64(0)
	if rule.Kind != count.Bucket {
		rule = count.Rule{Kind: count.Window, Limit: rule.Limit, Period: min(max(own.Reset(), time.Millisecond), count.MaxPeriod)}
		known = rule.Limit - own.Unrestricted()
		state.Retry = max(state.Retry, rule.Period) // a side's usual short delay would get a client banned for obeying it
	}
	refused.Open(o.counts, o.now, p.ID^refusalsFlip, &rule)
	//mutant:ban-at-the-amount set true
	if !o.fitsWithoutHolds(p.ID, refused.Remaining-known, need) {
		return true
	}
	o.count(&refused, p.Cost, false, 0)
	return false
}

// ban replaces a key's ban, and reports whether the table had space.
func (o *owner) ban(key uint64, length time.Duration) bool {
	o.counts.CloseHolds(o.now, key)
	_, ok := o.counts.OpenHold(o.now, key, count.Hold{TTL: max(length, 1), Level: table.MaxLevel, Persistent: count.Persists(length)})
	return ok
}

// applyBan refuses all parts if the key is banned, and reports whether it is.
func (o *owner) applyBan(key uint64, states []wire.PartResult) bool {
	left := o.counts.Held(o.now, key).Last
	for i := 0; left > 0 && i < len(states); i++ {
		s := &states[i]
		s.OK = false
		s.Cause = wire.Banned
		s.Retry = max(s.Retry, left)
	}
	return left > 0
}
