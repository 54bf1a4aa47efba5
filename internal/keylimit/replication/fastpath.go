package replication

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/subak-io/subak/internal/base/prefetch"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// balanceCache finds the locally held tokens (the balance) of recently used keys, faster than a
// map. It is two-way associative: each ID has a primary entry, and may use the adjacent entry while
// that is free. If both are taken, the primary entry is replaced.
type balanceCache []atomic.Pointer[balance] // atomic because Prefetch runs without the lock

const entriesPerSlot = 16

func newBalanceCache(slots int) balanceCache { return make(balanceCache, slots*entriesPerSlot) }

// idsPerEntry is the number of IDs that map to one entry of the balanceCache.
const idsPerEntry = 1 << 64 / (table.Slots * entriesPerSlot)

func (c balanceCache) of(id uint64) *atomic.Pointer[balance]     { return &c[id/idsPerEntry] }
func (c balanceCache) beside(id uint64) *atomic.Pointer[balance] { return &c[id/idsPerEntry^1] }

func (c balanceCache) find(id uint64) *balance {
	if p := c.of(id).Load(); p != nil && p.id == id {
		return p
	}
	if p := c.beside(id).Load(); p != nil && p.id == id {
		return p
	}
	return nil
}

func (c balanceCache) put(p *balance) {
	if c.find(p.id) != p && !c.of(p.id).CompareAndSwap(nil, p) && !c.beside(p.id).CompareAndSwap(nil, p) {
		c.of(p.id).Store(p)
	}
}

func (c balanceCache) remove(p *balance) {
	c.of(p.id).CompareAndSwap(p, nil)
	c.beside(p.id).CompareAndSwap(p, nil)
}

// Prefetch starts loading the memory that TakeFast will need into the CPU cache. Unlike the other
// methods, it may be called concurrently.
func (c *Core) Prefetch(id uint64) {
	if c.cluster.owned(id) != 0 {
		shards, offset := c.counts.PrefetchAddress(id)
		prefetch.Span(shards, offset, shardsBytes)
	} else {
		prefetch.Span(unsafe.Pointer(c.requester.balanceCache.of(id).Load()), 0, balanceBytes)
	}
}

// The number of bytes that Prefetch loads: the size of a balance struct, and the range of table
// entries in which a key is usually found. Loading one more cache line would evict a line that the
// next request needs.
const balanceBytes, shardsBytes = 128, 192

// TakeFast is the fast path of Take, for a request that is admitted at the key's owner or from
// leased tokens. If it reports false, nothing has changed. It writes the verdict through a pointer,
// since returning it would double the cost.
func (c *Core) TakeFast(now int64, r *Request, v *Verdict) bool {
	cl := c.cluster
	if r.Rule.Strict || r.Cost == 0 || len(cl.members) == 0 {
		return false
	}
	if cl.owned(r.ID) != 0 {
		return c.takeFastAtOwner(now, r, v)
	}
	p := c.requester.balanceCache.find(r.ID)
	if p == nil || now >= p.until || p.limit != r.Rule.Limit || p.burst != r.Rule.Burst || !p.spend(r.Cost) {
		return false
	}
	cl.stats.FromTokens++
	v.admit(p.tag, p.left(now), max(0, p.resetAt-now))
	p.recordDemand(now, r.Cost) // called last, so that no registers must be saved around the call
	return true
}

func (c *Core) takeFastAtOwner(now int64, r *Request, v *Verdict) bool {
	if c.cluster.divided() && r.Rule.Conserved() { // only a part of the key's units may be used
		return false
	}
	// The leased tokens of a month are not in its count, so the shard alone would overstate what remains.
	if leases := c.owner.leases; r.Rule.WindowLeft > 0 && len(leases) > 0 && leases[r.ID] != nil {
		return false
	}
	most := r.Rule.Capacity()
	if len(c.cluster.roll) > 1 && r.Rule.Kind == count.Window && isClosable(&r.Rule) { // the second half needs a closure
		most -= halfOf(&r.Rule) + 1
	}
	l := c.counts.TakeFast(now, r.ID, &r.Rule, r.Cost, most)
	if l == nil {
		return false
	}
	c.cluster.stats.AtOwner++
	v.admit(l.Tag, r.Rule.Capacity()-l.Used(), l.End()-now)
	return true
}

func (v *Verdict) admit(tag uint32, remaining, reset int64) {
	v.OK = true
	v.Cause = 0
	v.Tag = tag
	v.Remaining = remaining
	v.Reset = time.Duration(reset)
	v.Retry = 0
}
