package replication

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/subak-io/subak/internal/base/prefetch"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// atHand finds the purses that spent tokens lately, faster than a map. Each ID has one place, and
// may use the one beside it while that is free. Otherwise the last purse to use a place has it.
type atHand []atomic.Pointer[purse] // atomic for Expect

const placesOfSlot = 16

func newAtHand(slots int) atHand { return make(atHand, slots*placesOfSlot) }

// idsOfPlace is how many IDs share a place.
const idsOfPlace = 1 << 64 / (table.Slots * placesOfSlot)

func (t atHand) of(id uint64) *atomic.Pointer[purse]     { return &t[id/idsOfPlace] }
func (t atHand) beside(id uint64) *atomic.Pointer[purse] { return &t[id/idsOfPlace^1] }

func (t atHand) find(id uint64) *purse {
	if p := t.of(id).Load(); p != nil && p.id == id {
		return p
	}
	if p := t.beside(id).Load(); p != nil && p.id == id {
		return p
	}
	return nil
}

func (t atHand) put(p *purse) {
	if t.find(p.id) != p && !t.of(p.id).CompareAndSwap(nil, p) && !t.beside(p.id).CompareAndSwap(nil, p) {
		t.of(p.id).Store(p)
	}
}

func (t atHand) remove(p *purse) {
	t.of(p.id).CompareAndSwap(p, nil)
	t.beside(p.id).CompareAndSwap(p, nil)
}

// Expect starts to fetch from memory what Spend will need. Unlike the other methods, it may be called
// while another one runs.
func (c *Core) Expect(id uint64) {
	if c.cluster.owned(id) != 0 {
		lots, offset := c.counts.Where(id)
		prefetch.Span(lots, offset, lotsBytes)
	} else {
		prefetch.Span(unsafe.Pointer(c.asker.atHand.of(id).Load()), 0, purseBytes)
	}
}

// These cover a purse, and the lots among which it mostly finds a key. A line
// more would push one out of the cache that the next decision needs.
const purseBytes, lotsBytes = 128, 192

// Spend is the short way of Take, for the usual request that passes: at its key's home, or with
// tokens at hand. If it reports false, nothing has changed. It fills in the verdict, since returning
// one takes as long as all the rest.
func (c *Core) Spend(now int64, r *Request, v *Verdict) bool {
	cl := c.cluster
	if r.Rule.Strict || r.Cost == 0 || len(cl.members) == 0 {
		return false
	}
	if cl.owned(r.ID) != 0 {
		return c.spendAtHome(now, r, v)
	}
	p := c.asker.atHand.find(r.ID)
	if p == nil || now >= p.until || p.limit != r.Rule.Limit || p.burst != r.Rule.Burst || !p.spend(r.Cost) {
		return false
	}
	cl.stats.FromTokens++
	v.admit(p.tag, p.left(now), max(0, p.resetAt-now))
	p.note(now, r.Cost) // last, so that nothing must be saved around the call
	return true
}

func (c *Core) spendAtHome(now int64, r *Request, v *Verdict) bool {
	if c.cluster.minority() {
		return false
	}
	l := c.counts.Quick(now, r.ID, &r.Rule, r.Cost)
	if l == nil {
		return false
	}
	c.cluster.stats.AtHome++
	v.admit(l.Tag, r.Rule.Most()-l.Used(), l.End()-now)
	return true
}

func (v *Verdict) admit(tag uint32, remaining, reset int64) {
	v.OK, v.Cause, v.Tag, v.Remaining, v.Reset, v.Retry = true, 0, tag, remaining, time.Duration(reset), 0
}
