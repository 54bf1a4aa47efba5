package engine

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/sharedbucket"
)

const (
	// quotaLifetime is how long a proxy uses a quota. The node reserves it for quotaReserved, which allows for
	// a fast clock.
	quotaLifetime = 700 * time.Millisecond
	quotaReserved = time.Second
	pollInterval  = 200 * time.Millisecond
)

// Proxy models nginx or HAProxy in front of a host, with a quota for one class. A request takes the proxy's
// tokens first, and goes to the node if there are none. The checks count the proxy's bucket with the nodes',
// also while its node is paused or dead.
type Proxy struct {
	Budget, Class int
	Percent       int64 // the part of the delegable rate that the proxy takes
	WholeBursts   bool  // it claims whole bursts, as a proxy that cannot ask does

	bucket          centralBucket
	polledAt, until int64 // true time
}

// Poll renews the quota of the host's proxy if that is due, and returns the new rate. The proxy applies it at once.
func (h *Host) Poll() (rate allocator.Rate, wholeBurst bool) {
	w, p := h.w, h.Proxy
	if p == nil || !h.Runs() || w.Now-p.polledAt < int64(pollInterval) {
		return 0, false
	}
	b := h.Budget(w.Budgets[p.Budget].Name)
	if b == nil || p.Class >= b.Classes() {
		return 0, false
	}
	h.CheckExpiry()
	defer h.Check()
	p.polledAt = w.Now
	now := h.Reading()
	until := now + int64(quotaReserved)
	wholeBurst = p.WholeBursts && h.wholeBursts.Claim(until)
	rate = b.Limiter.Schedule().Delegable(now, p.Class, "proxy", until) / 100 * allocator.Rate(p.Percent)
	if !b.Limiter.Schedule().Delegate(now, p.Class, "proxy", []delegation.Quota{{Until: until, Rate: rate}}) {
		return 0, false
	}
	p.advance(w.Now)
	p.until = w.Now + int64(quotaLifetime)
	p.bucket.rate = int64(rate)
	p.bucket.size = sharedbucket.Amount(int64(rate), sharedbucket.QuotaDepth(b.Limiter.Burst(), wholeBurst))
	p.bucket.tokens = min(p.bucket.tokens, p.bucket.size)
	return rate, wholeBurst
}

// HasQuota reports whether the host has a proxy that enforces some rate.
func (h *Host) HasQuota() bool {
	return h.Proxy != nil && h.w.Now < h.Proxy.until && h.Proxy.bucket.rate > 0
}

func (p *Proxy) advance(now int64) {
	if now >= p.until {
		p.bucket = centralBucket{}
	}
	p.bucket.refill(now)
}

// proxyBucket returns the bucket that the host's proxy has for a budget. It is zero if there is none.
func (h *Host) proxyBucket(s *Budget) centralBucket {
	if h.Proxy == nil || h.w.Budgets[h.Proxy.Budget] != s {
		return centralBucket{}
	}
	h.Proxy.advance(h.w.Now)
	return h.Proxy.bucket
}

// admitAtProxy admits a request from the quota of the host's proxy, if that has the tokens.
func (h *Host) admitAtProxy(b, class int, cost int64) bool {
	w, s := h.w, h.w.Budgets[b]
	if h.Proxy == nil || h.Proxy.Class != class || h.proxyBucket(s).tokens < cost*1e6 {
		return false
	}
	h.Proxy.bucket.tokens -= cost * 1e6
	if h.Up && h.Budget(s.Name) != nil {
		h.Budget(s.Name).Limiter.Report(class, cost, 0)
	}
	s.Offered[class] += cost
	w.admitted(b, class, cost)
	return true
}
