package count

import "github.com/subak-io/subak/internal/keylimit/table"

// TakeFast combines [Key.Open] and [Key.Take] for the common case: a fixed window with a single
// shard that this node may increment, and that stays within most units. It returns that shard. In any
// other case it takes nothing, and returns nil.
func (c *Counts) TakeFast(now int64, id uint64, r *Rule, n, most int64) *table.Shard {
	if r.Kind != Window {
		return nil
	}
	shards := c.Find(id)
	if len(shards) != 1 {
		return nil
	}
	l := &shards[0]
	used, end := l.Used()+n, l.End()
	if !l.Is(table.Writable) || IsRefund(l) || assumesEviction(l.Tag) || end <= now || used > most {
		return nil
	}
	if r.WindowLeft > 0 && !r.near(end, now+int64(r.WindowLeft)) { // the shard belongs to another calendar window
		return nil
	}
	l.SetUsed(used)
	var level int64
	if parts := used * (table.MaxLevel + 1); parts >= r.Limit { // avoids the division for most keys
		level = LevelOf(used, r.Limit)
	}
	setLevel(now, l, level)
	c.touch(l)
	return l
}
