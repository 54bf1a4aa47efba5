package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A strict count cannot be made exact: the units of a failed round must stay counted, since another
// owner may have granted them. So the node that admits a request under a strict monthly limit also
// adds its cost to an ordinary count, the key's bill, by an adjustment (see adjustments.go).
//
// The bill lacks what nodes of earlier releases have admitted. To recover that from the strict
// count, nodes also record every unit that the strict count may have without an admitted request:
// the doubtful units. Both the bill and the strict count minus its doubtful units are then at most
// the true usage, and the higher of them is billed. Most keys never have doubtful units.

// The IDs are saved to disk, so these functions must not change.
func billID(id uint64) uint64  { return table.First(table.SlotOf(id)) | mix(id+2)/table.Slots | 1 }
func doubtID(id uint64) uint64 { return table.First(table.SlotOf(id)) | mix(id+4)/table.Slots | 1 }

// billStrict adds units, which may be negative, to the bill of a strict monthly count. It ignores
// other counts.
func (c *cluster) billStrict(id uint64, r *count.Rule, units int64) {
	if r.Strict && r.Monthly() {
		c.adjust(&wire.Adjustment{ID: billID(id), Rule: monthlyRule(r.WindowLeft), Units: units, Current: true})
	}
}

// noteStrictDoubt records doubtful units of a strict monthly count. It ignores other counts.
func (c *cluster) noteStrictDoubt(id uint64, r *count.Rule, units int64) {
	if r.Strict && r.Monthly() {
		c.adjust(&wire.Adjustment{ID: doubtID(id), Rule: monthlyRule(r.WindowLeft), Units: units})
	}
}

// correctStrictBill applies a correction to the bill, unless it refunds units of an earlier month.
// current is set if the shard with the given tag is known to be of this month.
func (rq *requester) correctStrictBill(r *Request, tag uint32, current bool) {
	charged := func(l table.Shard) bool { return l.Tag == tag && l.End() > rq.now }
	if r.Rule.Strict && (r.Cost > 0 || current || slices.ContainsFunc(rq.strict.Find(r.ID), charged)) {
		rq.billStrict(r.ID, &r.Rule, r.Cost)
	}
}
