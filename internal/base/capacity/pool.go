package capacity

import "sync/atomic"

// Pool divides the slots for a process's requests in flight among groups of requests, so that a
// group whose backend has stalled cannot take them all.
//
// A group gets another slot only while it holds less than a multiple of the slots that are still
// free (Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches",
// 1998). Nothing is set aside for idle groups, and yet a group that holds nothing finds a slot.
//
// HasRoom and Take are separate steps, so that a request that is refused between them writes to no
// shared counter. Requests that are between the two steps at once can exceed the bound.
type Pool struct {
	size  int64
	taken atomic.Int64
}

// Group counts the slots of one group of requests. The zero value is ready for use.
type Group struct{ held atomic.Int64 }

// Share is the multiple of a pool's free slots that a group may hold.
type Share int64

// The shares. Alone, a group with Most can fill eight ninths of the pool, and one with Half a half.
const (
	Half Share = 1
	Most Share = 8
)

// NewPool returns a pool with the given number of slots.
func NewPool(size int) *Pool { return &Pool{size: int64(size)} }

// Size returns the number of slots.
func (p *Pool) Size() int { return int(p.size) }

// Taken returns the number of slots in use.
func (p *Pool) Taken() int { return int(p.taken.Load()) }

// HasRoom reports whether g may start another request.
func (p *Pool) HasRoom(g *Group, s Share) bool {
	return g.held.Load() < int64(s)*(p.size-p.taken.Load())
}

// Room returns about how many more slots g can take, if no other group takes or releases any.
func (p *Pool) Room(g *Group, s Share) int64 {
	return (int64(s)*(p.size-p.taken.Load()) - g.held.Load() + int64(s)) / (int64(s) + 1)
}

// Take assigns n slots to g.
func (p *Pool) Take(g *Group, n int) {
	g.held.Add(int64(n))
	p.taken.Add(int64(n))
}

// Release undoes Take.
func (p *Pool) Release(g *Group, n int) { p.Take(g, -n) }
