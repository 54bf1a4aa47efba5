package tenants

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The tenants extension field of a gossip row is a list of classes:
//
//	class   its index among the epoch's fair classes, rounds, number of groups, groups,
//	        number of tenants (plus withDetails), tenants
//	group   demand, weight (2 bytes each)
//	tenant  id (8 bytes), demand, used, refused (2 bytes each), detail if withDetails
//	detail  2*surcharge + silent (2 bytes)
//
// Numbers without a size are varints. The heaviest tenants are in every row. Other tenants and
// classes are sent in rotation, and recur within the given number of rounds (ticks).
const (
	classesPerRow = 4
	tenantsPerRow = 24
	roundsMax     = 1 << 10
	withDetails   = 32

	// A tenant's surcharge (see detail) is sent in multiples of 1/surchargeSteps. It is capped at
	// surchargeMax, so that the result of shorten fits in 15 bits.
	surchargeSteps = 1 << 10
	surchargeMax   = 1 << 16

	// A tenant is not gossiped if its demand would be below 1/negligible of its fair share even
	// with the same demand at every node.
	negligible = 32
)

// shorten encodes a number as a 16-bit float: 10 significant bits and a shift.
func shorten(x float64) uint16 {
	v := uint64(min(max(x, 0), 1<<61))
	shift := max(bits.Len64(v)-10, 0)
	return uint16(shift<<10) | uint16(min((v+1<<shift/2)>>shift, 1<<10-1))
}

func expand(code uint16) int64 { return int64(code&(1<<10-1)) << min(code>>10, 52) }

func shortRate(perSecond float64) uint16 { return shorten(perSecond * float64(allocator.Unit)) }

// AppendPart appends to dst the tenant reports for this node's next gossip row, as prepared by the
// last Tick.
func (t *Tracker) AppendPart(_ int64, dst []byte) []byte { return append(dst, t.part...) }

func (t *Tracker) writePart(now int64) {
	t.part = t.part[:0]
	var busy []int
	for n := range t.classes {
		if i := (t.next + n) % len(t.classes); len(t.classes[i].local) > 0 {
			busy = append(busy, i)
		}
	}
	turns := (len(busy) + classesPerRow - 1) / classesPerRow
	busy = busy[:min(len(busy), classesPerRow)]
	for _, i := range busy {
		c := t.classes[i]
		chosen, rounds := c.choose(now, tenantsPerRow/len(busy), len(t.node.Epoch.Roster))
		rounds = min(rounds*turns, roundsMax)
		curve := c.curve()
		c.curves[t.node.ID] = reportedCurve{curve, t.validUntil(now, rounds)}
		t.part = appendClass(binary.AppendUvarint(binary.AppendUvarint(t.part, uint64(i)), uint64(rounds)), curve, chosen)
		t.next = i + 1
	}
}

func appendClass(p []byte, curve share.Curve, chosen []*tenant) []byte {
	put := binary.BigEndian.AppendUint16
	p = append(p, byte(len(curve)))
	for _, g := range curve {
		p = put(put(p, shorten(float64(g.Demand))), shorten(float64(g.Weight)))
	}
	p = append(p, byte(len(chosen)))
	details := slices.ContainsFunc(chosen, func(x *tenant) bool { return x.code() != 0 })
	if details {
		p[len(p)-1] += withDetails
	}
	for _, x := range chosen {
		p = binary.BigEndian.AppendUint64(p, uint64(x.id))
		p = put(put(put(p, shortRate(x.requested)), shortRate(x.used)), shortRate(x.refused))
		if details {
			p = put(p, x.code())
		}
	}
	return p
}

func (d detail) code() uint16 {
	code := shorten(d.surcharge*surchargeSteps) << 1
	if d.silent {
		code++
	}
	return code
}

func detailOf(code uint16) detail {
	return detail{float64(expand(code>>1)) / surchargeSteps, code&1 != 0}
}

// validUntil returns when a reported tenant rate or demand curve expires, given that it is repeated
// once in the given number of rows. The time is long enough to survive the loss of two consecutive
// updates.
func (t *Tracker) validUntil(now int64, rounds int) int64 {
	return now + int64(t.node.Live) + 3*int64(rounds-1)*int64(t.node.Tick)
}

// choose returns the tenants to include in one row, and the number of rows needed to send all
// tenants.
func (c *class) choose(now int64, limit, nodes int) (chosen []*tenant, rounds int) {
	level := c.level()
	for i, x := range c.local {
		if i < limit || level > 0 && x.counted(x.requested)*float64(nodes)*negligible >= x.weight*level {
			chosen = append(chosen, x)
		}
	}
	if len(chosen) <= limit {
		return chosen, 1
	}
	always := limit / 3
	others := chosen[always:]
	slices.SortStableFunc(others, func(a, b *tenant) int { return cmp.Compare(a.sentAt, b.sentAt) })
	for _, x := range chosen[:limit] {
		x.sentAt = now
	}
	return chosen[:limit], (len(others)-1)/(limit-always) + 1
}

// Merged reads the tenant reports in a peer's row. The peer's demand curves apply immediately,
// because capacity goes unused while nodes compute different targets. Weights are updated at the
// next Tick, or immediately if a tenant has moved to this node.
func (t *Tracker) Merged(now int64, row *ledger.Row) {
	if len(t.classes) == 0 || row.Epoch != t.node.Epoch.ID {
		return
	}
	r := varint.Reader{Rest: row.Tagged.Part(ledger.TagTenants)}
	movedHere := false
	for len(r.Rest) > 0 {
		c := t.classes[r.Uint(uint64(len(t.classes)-1))]
		movedHere = c.read(&r, row.Node, t.validUntil(now, int(r.Uint(roundsMax)))) || movedHere
		if i := t.node.Epoch.Position(row.Node); i >= 0 {
			c.budget.SetCurve(c.index, i, c.curves[row.Node].curve)
		}
	}
	if movedHere && !t.updatedEarly {
		t.updatedEarly = true
		t.update(now)
	}
	if r.Failed {
		t.node.CountDrop("tenants-malformed")
	}
}

// read decodes one class of a peer's row, and reports whether a tenant that is active here has just
// left that peer.
func (c *class) read(r *varint.Reader, from ledger.NodeID, until int64) (movedHere bool) {
	number := func() int64 { return expand(uint16(r.Fixed(2))) }
	rate := func() float64 { return units(allocator.Rate(number())) }
	curve := make(share.Curve, r.Uint(groupsMax))
	for g := range curve {
		curve[g] = share.Group{Demand: allocator.Rate(number()), Weight: number()}
	}
	if !r.Failed {
		c.curves[from] = reportedCurve{curve, until}
	}
	count := r.Uint(withDetails + tenantsPerRow)
	for range count % withDetails {
		id, heard := epoch.TenantID(r.Fixed(8)), report{from, until, rates{rate(), rate(), rate()}, detail{}}
		if count >= withDetails {
			heard.detail = detailOf(uint16(r.Fixed(2)))
		}
		if r.Failed || c.known[id] == nil && len(c.known) >= maxKnown-maxLocal {
			continue
		}
		x := c.tenant(id)
		if i := slices.IndexFunc(x.reports, func(o report) bool { return o.from == from }); i >= 0 {
			if heard.silent && !x.reports[i].silent {
				x.left += heard.counted(heard.requested)
				movedHere = movedHere || x.requests > 0 && !x.silent
			}
			x.reports[i] = heard
		} else {
			x.reports = append(x.reports, heard)
		}
	}
	return movedHere
}
