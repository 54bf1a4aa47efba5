package count

import "github.com/subak-io/subak/internal/keylimit/table"

// TakeFast is [Key.Open] and [Key.Take] for the usual key: a window with one lot, to which this node
// has the right and in which n more units fit. It returns that lot, or nil if the key is not such a
// one and nothing was taken.
func (c *Counts) TakeFast(now int64, id uint64, r *Rule, n int64) *table.Shard {
	if r.Kind != Window {
		return nil
	}
	shards := c.Find(id)
	if len(shards) != 1 {
		return nil
	}
	l := &shards[0]
	used, end := l.Used()+n, l.End()
	if !l.Is(table.Writable) || IsRefund(l) || end <= now || used > r.Capacity() || r.WindowLeft > 0 && !r.near(end, now+int64(r.WindowLeft)) {
		return nil
	}
	l.SetUsed(used)
	var level int64
	if parts := used * (table.MaxLevel + 1); parts >= r.Limit { // most keys are spared the division
		level = parts / r.Limit
	}
	l.SetLevel(level)
	c.touch(l)
	return l
}
