package engine

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// storeCheck is the state of checkStores for one budget. Amounts are micro-units.
type storeCheck struct {
	// sizes has the size of each node's bucket as of its last event. No size rises between events.
	sizes []int64
	sum   int64
	// allowed is the limit times the burst. After that falls, grants from before may still be in use,
	// so the higher value applies until allowedUntil.
	allowed, allowedUntil int64
}

// checkStores checks that the sizes of the nodes' and proxies' buckets add up to at most the limit times the
// burst. The window bound follows from that and the sum of the shares, but only traffic that empties
// all buckets at the right moment would show a violation of it.
func (w *World) checkStores(h *Host, s *Budget) {
	c, own := &s.stores, h.bucketOf(s.Name)
	own.size += h.proxyBucket(s).size
	for len(c.sizes) < len(w.Hosts) {
		c.sizes = append(c.sizes, 0)
	}
	if allowed := sharedbucket.Amount(int64(s.allowed()), own.burst); allowed >= c.allowed || w.Now > c.allowedUntil && own.burst > 0 {
		if allowed < c.allowed { // a node that has not adopted a shorter burst still uses its former one
			allowed = sharedbucket.Amount(int64(s.allowed()), w.longestBurst(s.Name))
		}
		c.allowed, c.allowedUntil = allowed, w.Now+w.Setup.LeaseWait()+2*sharedbucket.Term
	}
	c.sum, c.sizes[h.ID] = c.sum+own.size-c.sizes[h.ID], own.size
	if c.sum <= c.allowed {
		return
	}
	c.sum = 0
	for i, o := range w.Hosts {
		c.sizes[i] = o.bucketOf(s.Name).size + o.proxyBucket(s).size
		c.sum += c.sizes[i]
	}
	if c.sum > c.allowed+int64(len(w.Hosts)) { // each size is rounded
		w.Fail("buckets", "%s: the buckets hold %d, over the limit's %d: %v", s.Name, c.sum, c.allowed, c.sizes)
	}
}

func (w *World) longestBurst(budget string) (longest time.Duration) {
	for _, h := range w.Hosts {
		longest = max(longest, h.bucketOf(budget).burst)
	}
	return longest
}

type hostBucket struct {
	size  int64
	burst time.Duration
}

// bucketOf returns the size of the host's bucket for a budget. It is 0 for a bucket of the minimum
// size and for one that holds a period, because those have their own terms in the bound.
func (h *Host) bucketOf(budget string) (b hostBucket) {
	if !h.Up || h.Budget(budget) == nil {
		return b
	}
	x := h.Budget(budget)
	_, b.size = x.Limiter.Savings().Level(h.Reading(), -1)
	b.burst = x.Pace().Burst
	if x.Pace().Kind.HoldsPeriod() || b.size <= bucket.DeepRequests*x.LargestCost()*1e6 {
		b.size = 0
	}
	return b
}
