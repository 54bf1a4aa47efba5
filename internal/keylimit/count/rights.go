package count

import "github.com/subak-io/subak/internal/keylimit/table"

// Copies of a counter shard merge to the higher amount, so increments are lost if two nodes make them
// at the same time. Only the node with the right to a shard increments it (rule "own-lot"). The right is
// the flag table.Writable. It is never saved or copied, so it ends with the process unless that passes it on.
//
// A right that is lost costs the key one more shard. To bound their number, an owner takes over a shard
// without its right if a window has this many. It picks one at random, so that two owners rarely pick the same.
const (
	// maxShardsExclusive applies while no other node seems to count the key.
	maxShardsExclusive = 4
	// maxShards applies in any case, such as when a node crashes again and again.
	maxShards = 32
)

// A strict count needs no right while one chain of majorities has seen every increment. That ends when
// nodes go on without a majority of the former voters, or from a disk or a snapshot that may be old.
// Another copy of a shard can then be higher, or be incremented elsewhere, and would hide what this node
// adds (rule "fresh-shards"). Such a node increments only shards that it has opened since, and knows them
// by some bits of their tags.
const (
	seriesBits = 0x7fff << 16
	// maxShardsStrict is the number of shards from which it takes one over after all. A vote has room for 30.
	maxShardsStrict = 12
)

// Seal makes this node count in new shards from now on, in the lasting windows of strict limits.
func (c *Counts) Seal() {
	//mutant:fresh-shards drop
	c.series = max(1<<16, uint32(c.random())&seriesBits)
}

// SealIfAhead is Seal for a saved shard that has more than the table, since a later snapshot may have
// more still. A node that has sealed before increments no such shard anyway.
func (c *Counts) SealIfAhead(shard Copy) {
	if l := withTag(c.Find(shard.ID), shard.Tag); c.series == 0 && (l == nil || l.Used() < shard.Used) {
		c.Seal()
	}
}

// mayIncrement reports whether this node may increment a shard without taking it over.
func (k *Key) mayIncrement(l *table.Shard, t TakeOptions) bool {
	if series := k.counts.series; series != 0 && k.rule.Kind == Window && l.Is(table.Persistent) {
		return l.Tag&seriesBits == series
	}
	//mutant:own-lot set true at 1
	return l.Is(table.Writable) || k.rule.Strict && t.Exclusive
}

// writable returns a shard that this node may increment and whose end suits, or nil.
func (k *Key) writable(t TakeOptions, suits func(end int64) bool) *table.Shard {
	var others [maxShards]*table.Shard
	n := 0
	for i := range k.shards {
		l := &k.shards[i]
		// Estimates that were given back can take a shard above MaxLimit, and then more might not fit.
		if IsRefund(l) || l.End() <= k.now || l.Used() > MaxLimit || !suits(l.End()) {
			continue
		}
		if k.mayIncrement(l, t) {
			return l
		}
		if n < len(others) {
			others[n] = l
			n++
		}
	}
	if n == maxShards || t.Exclusive && (n >= maxShardsStrict || n >= maxShardsExclusive && !k.rule.Strict) {
		return others[k.counts.random()%uint64(n)]
	}
	return nil
}

// GiveUpRights gives up this node's rights to the shards of one key, and calls visit with each of those
// shards. With keepOne, the node keeps one right for each window, so that it can go on counting.
// Shards of short periods are left out: they end before another one matters.
func GiveUpRights(now int64, shards []table.Shard, keepOne bool, visit func(Copy)) {
	owned := func(l *table.Shard) bool {
		return l.Is(table.Writable) && l.Is(table.Persistent) && !IsRefund(l) && l.Tag != bucketTag && l.End() > now
	}
	for i := range shards {
		l := &shards[i]
		if !owned(l) {
			continue
		}
		spare := !keepOne
		for j := 0; j < i && !spare; j++ {
			spare = owned(&shards[j]) && max(shards[j].End()-l.End(), l.End()-shards[j].End()) <= sameWindowMax
		}
		if spare {
			//mutant:pass-right/keeps drop
			l.Clear(table.Writable)
			visit(CopyOf(now, l))
		}
	}
}

// TakeRight merges a shard whose right another node has given up, and takes that right. It must not be
// called twice for one such message.
func (c *Counts) TakeRight(now int64, shard Copy) {
	if shard.TTL <= 0 || !c.Merge(now, shard, false) {
		return
	}
	// A higher amount here means that another node has taken the shard over.
	if l := withTag(c.Find(shard.ID), shard.Tag); l.Used() == shard.Used {
		l.Set(table.Writable)
	}
}
