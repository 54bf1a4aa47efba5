package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// The ID of a count does not reveal its limit, so the usage of keys that an export does not list cannot
// be found by scanning. Instead, each process sums what it admits under a limit, and stores the sum as
// a shard of its own in the month's archive. Shards only grow, so refunds are a second sum under
// another ID. A request pays for one addition in memory.

// storeTotalsEvery is the interval at which the sums are stored and replicated.
const storeTotalsEvery = int64(100 * time.Millisecond)

// totals holds this process's contributions to the monthly totals.
type totals struct {
	pending  []pendingTotal
	sums     map[totalName]int64
	tag      uint32 // of this process's shards
	storedAt int64
}

// pendingTotal is a change of a total that has not been stored yet.
type pendingTotal struct{ total, end, units int64 }

type totalName struct {
	id    uint64
	month int
}

// TotalIDs returns the IDs under which ReadMonth finds the charges and the refunds of a
// [count.Rule.Total]. They are saved to disk, so the function must not change.
func TotalIDs(total int64) (charged, refunded uint64) {
	return mix(uint64(total)<<1) | 1, mix(uint64(total)<<1|1) | 1
}

// AddToTotal adds units, which may be negative, to the total of a rule's month. The rule must have one.
func (a *archive) AddToTotal(now int64, r *count.Rule, units int64) {
	t, end := &a.totals, now+int64(r.WindowLeft)
	for i := range t.pending {
		if p := &t.pending[i]; p.total == r.Burst && distance(p.end, end) < maxLate {
			p.units += units
			return
		}
	}
	t.pending = append(t.pending, pendingTotal{r.Burst, end, units})
}

func (a *archive) storeTotalsIfDue() {
	if now := a.now; now-a.totals.storedAt >= storeTotalsEvery {
		a.StoreTotals(now)
	}
}

// StoreTotals stores and replicates the pending changes of the totals. Those of a month that SetMonths
// has not announced yet stay pending.
func (a *archive) StoreTotals(now int64) {
	t := &a.totals
	t.storedAt = now
	a.now = now
	t.pending = slices.DeleteFunc(t.pending, func(p pendingTotal) bool {
		m := a.monthOf(p.end)
		if m != nil && p.units != 0 {
			a.storeTotal(m, p)
		}
		return m != nil || p.end < now
	})
}

func (a *archive) storeTotal(m *archiveMonth, p pendingTotal) {
	t := &a.totals
	if t.sums == nil {
		t.sums, t.tag = map[totalName]int64{}, max(2, uint32(a.Random())<<1)
	}
	id, refunded := TotalIDs(p.total)
	if p.units < 0 {
		id = refunded
		p.units = -p.units
	}
	name := totalName{id, m.Number}
	t.sums[name] = min(t.sums[name]+p.units, table.MaxUsed)
	a.store(a.shardOf(m, archiveID(id, m.Number), t.tag, t.sums[name], count.KeptLevel))
}
