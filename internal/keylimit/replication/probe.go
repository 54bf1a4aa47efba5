package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A probe checks whether a request would be admitted, without taking tokens. When one limit refuses
// a request, its other limits are probed, so that the client gets the longest Retry-After.
const (
	// maxProbesPerSecond is how many probes (checks that take no tokens) of one key may wait for
	// the key's owner in each second. Further probes use the owner's last response, so that a flood
	// of refused requests causes few messages.
	maxProbesPerSecond = 16
	// probeRefresh is the age of the owner's cached response at which a probe requests a new one in
	// the background.
	probeRefresh = int64(100 * time.Millisecond)
)

// Unknown returns the verdict for a limit whose state is unknown: it does not refuse, and Remaining
// is -1.
func Unknown() Verdict { return Verdict{OK: true, Remaining: -1} }

// Probe is like Take, but takes no tokens. If decided is false, the caller must call WaitProbe.
// Probe never asks other nodes to return leased tokens, so the verdict is Unknown while they may
// hold some.
func (c *Core) Probe(now int64, r *Request) (v Verdict, decided bool) {
	c.cluster.now = now
	if r.Cost > r.Rule.Capacity() {
		return Verdict{Cause: wire.TooLarge}, true
	}
	switch to, _ := c.cluster.route(r.ID); {
	case to == c.cluster.self && !r.Rule.Strict:
		return c.owner.probe(r), true
	case to == nil || c.requester.flooded(r.ID, to):
		return Unknown(), true
	default:
		return c.requester.probe(r, to)
	}
}

// WaitProbe is Wait for a probe.
func (c *Core) WaitProbe(now int64, r *Request, w *Waiter) {
	c.cluster.now = now
	w.cost = r.Cost
	w.since = now
	w.probe = true
	rk := c.requester.remoteKeyFor(c.requester.keys[r.ID], r)
	rk.waiters = append(rk.waiters, w)
	c.requester.sendRequest(rk)
}

func (o *owner) probe(r *Request) Verdict {
	if o.leasedOut(r.ID, &r.Rule, nil) {
		return Unknown()
	}
	var k count.Key
	o.open(&k, r.ID, &r.Rule)
	need := max(r.Cost, 1)
	v := Verdict{OK: need <= k.Remaining, Remaining: max(0, k.Remaining), Reset: k.Reset()}
	if !v.OK {
		v.Retry = max(k.WaitFor(need), time.Millisecond)
	}
	return v
}

func (rq *requester) probe(r *Request, owner *peer) (v Verdict, decided bool) {
	now, far := rq.now, rq.far(owner) && !r.Rule.Strict
	rk := rq.remoteKeyFor(rq.keys[r.ID], r)
	rk.decayTime = leaseDuration(&r.Rule, far)
	rk.recordDemand(now, 0) // keeps the key cached while it is being probed
	switch age := now - rk.respondedAt; {
	case now < rk.until && rk.tokens >= max(r.Cost, 1), rk.refuses(now, r.Cost) && age <= recheckAfter:
	case !far && rk.countProbe(now):
		return v, false
	case age > recheckAfter, !far && age > probeRefresh:
		rq.sendRequest(rk)
	}
	return rk.probeVerdict(now, r.Cost), true
}

// countProbe counts a probe (a check that takes no tokens) of this key, and reports whether it is
// among the first maxProbesPerSecond of the current second.
func (rk *remoteKey) countProbe(now int64) (early bool) {
	if second := uint16(now / int64(time.Second)); second != rk.probeSecond {
		rk.probes, rk.probeSecond = 0, second
	}
	rk.probes = min(rk.probes+1, maxProbesPerSecond+1)
	return rk.probes <= maxProbesPerSecond
}

// probeVerdict returns the verdict for a probe, based on the owner's last response.
func (rk *remoteKey) probeVerdict(now, cost int64) Verdict {
	switch {
	case rk.refunded:
	case rk.refuses(now, cost):
		return rk.refuse(now, wire.Spent)
	case rk.final && now < rk.resetAt:
		return rk.admit(now)
	}
	return Unknown()
}
