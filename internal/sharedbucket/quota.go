package sharedbucket

import (
	"sync"
	"time"
)

// A quota is a rate that a node delegates to a proxy. Like a loan to a peer, it takes only the part of the
// bucket that follows the rate, so the node keeps its own capacity, and fetches and grants as usual (rule
// "quota-depth").
//
// A proxy that cannot ask its node for a token has no access to that capacity. It needs a bucket for the
// whole burst, which is possible only while all buckets of its node follow their rate.
//
// So if a reload adds a node's first quota service, its Envoys get quotas only after two gossip terms.

// QuotaDepth returns the time for which a proxy may store the tokens of its quota. whole must be false
// unless [WholeBursts.Claim] has succeeded for the quota's lifetime.
func QuotaDepth(burst time.Duration, whole bool) time.Duration {
	//mutant:quota-depth set true
	if whole {
		return burst
	}
	return RateDepth(burst)
}

// WholeBursts coordinates a node's quota services, which claim whole bursts for their proxies, with its
// control loop, which sizes the buckets. It is safe for concurrent use.
type WholeBursts struct {
	mu      sync.Mutex
	until   int64 // the end of the latest claim
	granted bool
}

// Claim asks the node to size its buckets by their rate until the given time, and reports whether it does
// so already. A nil receiver stands for a limiter that is not part of a cluster.
func (w *WholeBursts) Claim(until int64) (granted bool) {
	if w == nil {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.until = max(w.until, until)
	return w.granted
}

// Update tells later claims whether the buckets follow their rate, and reports whether a claim is in force.
// If none is, no claim succeeds before the next Update, so the node may keep its buckets again.
func (w *WholeBursts) Update(now int64, byRate bool) (claimed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	claimed = w.until != 0 && now < w.until
	w.granted = claimed && byRate
	return claimed
}
