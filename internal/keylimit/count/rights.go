package count

import "github.com/subak-io/subak/internal/keylimit/table"

// Copies of a counter shard merge to the higher amount, so increments are lost if two nodes
// increment the same shard concurrently. Therefore only the node with the write right to a shard
// increments it (rule "own-lot"). The right is the flag table.Writable. It is never saved or
// replicated, so it ends with the process unless it is handed over.
//
// Each lost right adds one shard to the key. To bound their number, an owner takes over an existing
// shard without its right once a window has one of the following numbers of shards. It picks the
// shard at random, so that two concurrent owners rarely pick the same one.
const (
	// maxShardsExclusive applies while no other node appears to be counting the key.
	maxShardsExclusive = 4
	// maxShards always applies, for example if a node crashes repeatedly.
	maxShards = 32
)

// A strict count needs no write right as long as an unbroken chain of majorities has recorded every
// increment. The chain breaks when nodes resume without a majority of the previous voters, or from
// a possibly outdated disk or snapshot. Another copy of a shard may then be higher, or be
// incremented elsewhere, and merging it would hide this node's increments (rule "fresh-shards").
// Such a node increments only shards that it has created since the break, and identifies them by
// the seriesBits of their tags.
const (
	seriesBits = 0x7fff << 16
	// maxShardsStrict is the number of shards at which such a node takes over an older shard after
	// all. A vote can carry 30.
	maxShardsStrict = 12
)

// Seal makes this node count in new shards from now on. It affects only the persistent fixed
// windows of strict limits.
func (c *Counts) Seal() {
	//mutant:fresh-shards drop
	c.series = max(1<<16, uint32(c.random())&seriesBits)
}

// SealIfAhead calls Seal if a restored shard is higher than the local one, since a later snapshot
// may be higher still. A node that has already sealed never increments a restored shard, and need
// not seal again.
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

// writable returns a shard that this node may increment and whose expiry time satisfies suits. It
// returns nil if a new shard is needed.
func (k *Key) writable(t TakeOptions, suits func(end int64) bool) *table.Shard {
	var others [maxShards]*table.Shard
	n := 0
	for i := range k.shards {
		l := &k.shards[i]
		// Refunded estimates can push a shard above MaxLimit, and a further increment could
		// overflow it.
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

// GiveUpRights releases this node's write rights to the shards of one key, and calls visit with
// each released shard. With keepOne, the node keeps one right for each window, so that it can
// continue counting. Shards of short periods are skipped, since they expire before an extra shard
// matters.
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

// TakeRight merges a shard whose write right another node has released, and acquires that right. It
// must not be called twice for the same message.
func (c *Counts) TakeRight(now int64, shard Copy) {
	if shard.TTL <= 0 || !c.Merge(now, shard, false) {
		return
	}
	// If the local amount is higher, another node has taken the shard over, and the right is void.
	if l := withTag(c.Find(shard.ID), shard.Tag); l.Used() == shard.Used {
		l.Set(table.Writable)
	}
}
