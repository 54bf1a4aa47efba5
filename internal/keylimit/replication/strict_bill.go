package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A strict count cannot be made exact: the units of a failed round must stay counted, since another
// owner may have granted them. So the node that admits a request under a strict monthly limit also
// adds its cost to an ordinary count, the key's bill, by an adjustment (see adjustments.go).
//
// The bill lacks what was admitted before it existed, as in a stored count without one. To recover that from the strict
// count, nodes also record every unit that the strict count may have without an admitted request:
// the doubtful units. Both the bill and the strict count minus its doubtful units are then at most
// the true usage, and the higher of them is billed. Most keys never have doubtful units.

// lateBillTTL is the lifetime of a shard that corrects the bill of a month that has just ended. It
// expires close enough to that end to be archived with the month.
const lateBillTTL = 30 * time.Second

// maxDoubtShards bounds a key's shards of doubtful units in the strict table, which cannot evict them.
// Each process has its own. Further units are only in the ordinary table.
const maxDoubtShards = 8

// The IDs are saved to disk, so these functions must not change.
func billID(id uint64) uint64  { return table.First(table.SlotOf(id)) | mix(id+2)/table.Slots | 1 }
func doubtID(id uint64) uint64 { return table.First(table.SlotOf(id)) | mix(id+4)/table.Slots | 1 }

// billStrict adds units, which may be negative, to the bill of a strict monthly count. It ignores
// other counts.
func (ad *adjuster) billStrict(id uint64, r *count.Rule, units int64) {
	if r.Strict && r.Monthly() {
		ad.adjust(&wire.Adjustment{ID: billID(id), Rule: monthlyRule(r.WindowLeft), Units: units, Current: true})
	}
}

// noteStrictDoubt records doubtful units of a strict monthly count. It ignores other counts.
//
// Their shard is stored like the strict count, at every member, so that a loss of disks cannot leave
// that count without it. It is also an ordinary shard, because only those are sure to be handed over
// when this node stops. An export merges the two copies by their tag.
func (pr *proposer) noteStrictDoubt(id uint64, r *count.Rule, units int64) {
	if !r.Strict || !r.Monthly() || units == 0 {
		return
	}
	var k count.Key
	id, rule := doubtID(id), monthlyRule(r.WindowLeft)
	k.Open(pr.counts, pr.now, id, &rule)
	if len(pr.counts.Find(id)) < maxDoubtShards {
		if got, ok := k.Take(units, count.TakeOptions{}); ok {
			shard, _ := k.Copy(got.Tag)
			pr.ordinary.Put(pr.now, shard)
			pr.announce(id)
			return
		}
	}
	// Forwarded keeps the owner from adding these units to another node's shard.
	pr.adjust(&wire.Adjustment{ID: id, Rule: rule, Units: units, Forwarded: true})
}

// correctStrictBill applies a correction to the bill. A refund of the last month's units goes to that
// month's bill, if it comes within minutes of the month's end, and is dropped otherwise.
// current is set if the units are known to be of this month.
func (rq *requester) correctStrictBill(r *Request, tag uint32, current bool) {
	charged := func(l table.Shard) bool { return l.Tag == tag && l.End() > rq.now }
	switch {
	case !r.Rule.Strict:
	case r.Cost > 0 || current || slices.ContainsFunc(rq.proposer.counts.Find(r.ID), charged):
		rq.billStrict(r.ID, &r.Rule, r.Cost)
	default:
		if m := rq.archive.endingAt(rq.now + int64(lateBillTTL)); m != nil && m.End <= rq.now {
			last := r.Rule
			last.WindowLeft = min(last.WindowLeft, lateBillTTL)
			rq.billStrict(r.ID, &last, r.Cost)
		}
	}
}
