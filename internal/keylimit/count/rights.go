package count

import "github.com/subak-io/subak/internal/keylimit/table"

// Copies of a counter shard merge to the higher amount, so increments are lost if two nodes
// increment the same shard concurrently. Therefore only the node with the write right to a shard
// increments it (rule "own-shard"). The right is the flag table.Writable. It is never saved or
// replicated, so it ends with the process unless it is handed over.
//
// Each lost right adds one shard to the key. To bound their number, an owner takes over an existing
// shard without its right once a window has one of the following numbers of shards. It picks the
// shard at random, so that two concurrent owners rarely pick the same one.
const (
	// maxShardsExclusive is the number of counter shards in a window at which an owner reuses
	// another node's shard, provided that no other node appears to be counting the key.
	maxShardsExclusive = 4
	// maxShards is the number of counter shards in a window at which an owner reuses another node's
	// shard in any case. Repeated crashes can create that many.
	maxShards = 32
)

// A strict count needs no write right as long as an unbroken chain of majorities has recorded every
// increment. The chain breaks when nodes resume without a majority of the previous voters, or from
// a possibly outdated disk or snapshot. Another copy of a shard may then be higher, or be
// incremented elsewhere, and merging it would hide this node's increments (rule "fresh-shards").
// Such a node gives up its write rights, and from then on needs one for strict counts too. So it
// increments only shards that it has created since the break.

// maxShardsStrict is the number of counter shards in a strict window at which even a sealed node (see
// Seal) reuses an older shard. It is well below the 30 shards that fit in a vote.
const maxShardsStrict = 12

// Seal stops this node from incrementing the existing counter shards, whose local copies may be
// outdated, so that it creates new shards. It affects only strict limits with fixed windows that
// are long enough to be saved to disk.
func (c *Counts) Seal() {
	//mutant:fresh-shards drop
	c.sealed = true
	for slot := range table.Slots {
		for shards := c.Next(slot, table.First(slot)); shards != nil; shards = c.After(shards[0].ID) {
			for i := range shards {
				shards[i].Clear(table.Writable)
			}
		}
	}
}

// SealIfAhead calls Seal if a counter shard from a disk or snapshot is higher than the local copy.
// Another snapshot may then be higher still, and merging it later would hide this node's
// increments. A node that has already called Seal never increments a restored shard, and need not
// call it again.
func (c *Counts) SealIfAhead(shard Copy) {
	if l := withTag(c.Find(shard.ID), shard.Tag); !c.sealed && (l == nil || l.Used() < shard.Used) {
		c.Seal()
	}
}

// mayIncrement reports whether this node may increment a counter shard with no risk that another
// node's increments of the same shard are lost.
func (k *Key) mayIncrement(l *table.Shard, t TakeOptions) bool {
	if k.counts.sealed && k.rule.Kind == Window && l.Is(table.Persistent) {
		return l.Is(table.Writable)
	}
	//mutant:own-shard set true at 1
	return l.Is(table.Writable) || k.rule.Strict && t.Exclusive
}

// writable returns a shard that this node may increment and whose expiry time satisfies suits. It
// returns nil if a new shard is needed.
func (k *Key) writable(t TakeOptions, suits func(end int64) bool) *table.Shard {
	var others [maxShards]*table.Shard
	n := 0
	for i := range k.shards {
		l := &k.shards[i]
		// A shard never decreases, so estimates that were later refunded can leave it above
		// MaxLimit. Skip such a shard, since a further increment could overflow it.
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
	if n >= k.reuseThreshold(t) { // take over a shard without its write right, to bound the number of shards
		return others[k.counts.random()%uint64(n)]
	}
	return nil
}

// reuseThreshold returns the number of shards without a write right at which this node increments one
// of them, instead of creating another.
func (k *Key) reuseThreshold(t TakeOptions) int {
	switch {
	case !t.Exclusive:
		return maxShards
	case k.rule.Strict:
		return maxShardsStrict
	}
	return maxShardsExclusive
}

// GiveUpRights releases this node's exclusive rights to increment the counter shards of one key,
// and calls visit with each released shard. With keepOne, the node keeps one shard in each window,
// so that it can continue counting. Shards of short periods are skipped: they expire too soon to
// accumulate.
func GiveUpRights(now int64, shards []table.Shard, keepOne bool, visit func(Copy)) {
	owned := func(l *table.Shard) bool {
		return l.Is(table.Writable) && l.Is(table.Persistent) && !IsRefund(l) && l.Tag != BucketTag && l.End() > now
	}
	for i := range shards {
		l := &shards[i]
		if !owned(l) {
			continue
		}
		if keepOne && isRecord(l.ID) {
			return // the node that settles a strict hold needs its right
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

// HasSeveralShards reports whether a key has more than one counter shard.
func HasSeveralShards(shards []table.Shard) bool {
	n := 0
	for i := range shards {
		if !IsRefund(&shards[i]) {
			n++
		}
	}
	return n > 1
}

// RefundsOf returns the refund shard that belongs to a counter shard, or false if it has none.
func RefundsOf(now int64, shards []table.Shard, tag uint32) (Copy, bool) {
	if l := withTag(shards, tag|refundBit); l != nil && l.End() > now {
		return CopyOf(now, l), true
	}
	return Copy{}, false
}

// TakeRight merges a counter shard that another node has released, and acquires the exclusive right
// to increment it. It must not be called twice for the same message.
func (c *Counts) TakeRight(now int64, shard Copy) {
	if shard.TTL <= 0 || !c.Merge(now, shard, false) {
		return
	}
	// If the local copy is higher, a third node has incremented the shard and may still do so. Do
	// not take the right in that case.
	if l := withTag(c.Find(shard.ID), shard.Tag); l != nil && l.Used() == shard.Used {
		l.Set(table.Writable)
	}
}
