package replication

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/subak-io/subak/internal/base/prefetch"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// balanceCache finds the purses that spent tokens lately, faster than a map. Each ID has one place, and
// may use the one beside it while that is free. Otherwise the last purse to use a place has it.
type balanceCache []atomic.Pointer[balance] // atomic for Expect

const entriesPerSlot = 16

func newBalanceCache(slots int) balanceCache { return make(balanceCache, slots*entriesPerSlot) }

// idsPerEntry is how many IDs share a place.
const idsPerEntry = 1 << 64 / (table.Slots * entriesPerSlot)

func (t balanceCache) of(id uint64) *atomic.Pointer[balance]     { return &t[id/idsPerEntry] }
func (t balanceCache) beside(id uint64) *atomic.Pointer[balance] { return &t[id/idsPerEntry^1] }

func (t balanceCache) find(id uint64) *balance {
	if p := t.of(id).Load(); p != nil && p.id == id {
		return p
	}
	if p := t.beside(id).Load(); p != nil && p.id == id {
		return p
	}
	return nil
}

func (t balanceCache) put(p *balance) {
	if t.find(p.id) != p && !t.of(p.id).CompareAndSwap(nil, p) && !t.beside(p.id).CompareAndSwap(nil, p) {
		t.of(p.id).Store(p)
	}
}

func (t balanceCache) remove(p *balance) {
	t.of(p.id).CompareAndSwap(p, nil)
	t.beside(p.id).CompareAndSwap(p, nil)
}

// Prefetch starts to fetch from memory what Spend will need. Unlike the other methods, it may be called
// while another one runs.
func (c *Core) Prefetch(id uint64) {
	if c.cluster.owned(id) != 0 {
		shards, offset := c.counts.PrefetchAddress(id)
		prefetch.Span(shards, offset, shardsBytes)
	} else {
		prefetch.Span(unsafe.Pointer(c.requester.balanceCache.of(id).Load()), 0, balanceBytes)
	}
}

// These cover a purse, and the lots among which it mostly finds a key. A line
// more would push one out of the cache that the next decision needs.
const balanceBytes, shardsBytes = 128, 192

// TakeFast is the short way of Take, for the usual request that passes: at its key's home, or with
// tokens at hand. If it reports false, nothing has changed. It fills in the verdict, since returning
// one takes as long as all the rest.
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
	p.recordDemand(now, r.Cost) // last, so that nothing must be saved around the call
	return true
}

func (c *Core) takeFastAtOwner(now int64, r *Request, v *Verdict) bool {
	if c.cluster.minority() {
		return false
	}
	l := c.counts.TakeFast(now, r.ID, &r.Rule, r.Cost)
	if l == nil {
		return false
	}
	c.cluster.stats.AtOwner++
	v.admit(l.Tag, r.Rule.Capacity()-l.Used(), l.End()-now)
	return true
}

func (v *Verdict) admit(tag uint32, remaining, reset int64) {
	v.OK, v.Cause, v.Tag, v.Remaining, v.Reset, v.Retry = true, 0, tag, remaining, time.Duration(reset), 0
}
