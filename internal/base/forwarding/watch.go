// Package forwarding notices when a limit counts by client address, but the address is that of a load
// balancer or a CDN, so that all of its clients share one count.
//
// A frontend shows a [Watch] some of the requests that such a limit counts. A request is *forwarded* if a
// forwarding header names another client than the one that was counted (sample.go). Any client can send
// such a header, so nothing is ever trusted because of it: the result is only a [Finding], with advice
// for the operator (advice.go). A balancer can also go unnoticed, because Traefik removes most of these
// headers. So subak status also asks, of any address that is being refused, whether it is a balancer.
//
// Times are nanoseconds of the caller's clock. A Watch is safe for concurrent use, and its zero value is
// ready. Recording never blocks, and allocates nothing for plain addresses.
package forwarding

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// severalClients is how many different clients one address must name to be taken for a proxy.
	severalClients = 3
	// samplesPerSecond bounds the work, and is large enough to show every request of a first trial.
	samplesPerSecond = 64
	samplesKept      = 128
	// reportPeriod is how long a sample counts as evidence.
	reportPeriod = 10 * time.Minute
	// resolvedToClear is how many resolved samples show that a private proxy is now trusted, if it has none between them.
	// A proxy that is corrected by itself does not notify the node.
	resolvedToClear = 16
)

// Finding says that the clients behind an address share one count.
type Finding struct {
	Address netip.Addr
	// Private is set for an address that no client on the internet can have. Nobody outside can then
	// have caused the finding.
	Private bool
	// Limit is the key limit that counts the address. It is empty for a listener's own limits.
	Limit      string
	Cause, Fix string
}

// Watch keeps the latest samples of one frontend.
type Watch struct {
	restUntil atomic.Int64 // this second's samples have been taken

	mu      sync.Mutex // guards the other fields
	second  int64      // when the present second began
	taken   int        // in that second
	samples [samplesKept]sample
	next    int
	// private is the latest sample of a private proxy. Other traffic may push that proxy's samples out.
	private sample
	// resolved is the latest resolved sample, and resolvedSince counts those after private.
	resolved      sample
	resolvedSince int
}

// Wants reports whether Record would take a sample now. Most requests need only this one atomic load.
func (w *Watch) Wants(now int64) bool { return now >= w.restUntil.Load() }

// Record takes a sample, unless another goroutine is doing so.
func (w *Watch) Record(now int64, r *Request) {
	if !r.Client.IsValid() || !w.mu.TryLock() {
		return
	}
	defer w.mu.Unlock()
	if now-w.second >= int64(time.Second) {
		w.second, w.taken = now, 0
	}
	if w.taken++; w.taken >= samplesPerSecond {
		w.restUntil.Store(w.second + int64(time.Second))
	}
	s := sampleOf(now, r)
	w.samples[w.next] = s
	w.next = (w.next + 1) % samplesKept
	switch {
	case s.resolved:
		w.resolved = s
		w.resolvedSince = min(w.resolvedSince+1, resolvedToClear)
	case s.forwarded && isPrivate(s.client) && w.showsProxy(now, &s):
		w.private, w.resolvedSince = s, 0
	}
}

// showsProxy reports whether the address of s has named several clients.
func (w *Watch) showsProxy(now int64, s *sample) bool {
	var all [severalClients]uint64
	named := all[:0]
	for i := range w.samples {
		if o := &w.samples[i]; o.client == s.client && o.forwarded && o.recent(now) && !slices.Contains(named, o.named) {
			if named = append(named, o.named); len(named) == severalClients {
				return true
			}
		}
	}
	return false
}

// nearlyAllForwarded reports whether nine tenths of the recent samples are forwarded.
func (w *Watch) nearlyAllForwarded(now int64) bool {
	var forwarded, all int
	for i := range w.samples {
		if s := &w.samples[i]; s.recent(now) {
			all++
			if s.forwarded {
				forwarded++
			}
		}
	}
	return 10*forwarded >= 9*all
}

// Find returns the present finding, if there is one. A private proxy is reported however few of the
// requests it has.
func (w *Watch) Find(now int64) (Finding, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.private.recent(now) && w.resolvedSince < resolvedToClear {
		return w.private.finding(), true
	}
	if w.resolved.recent(now) { // the operator has listed the proxies, so a public address that names others is likely a liar
		return Finding{}, false
	}
	if s := w.publicProxy(now); s != nil {
		return s.finding(), true
	}
	return Finding{}, false
}

// publicProxy returns a sample of a proxy if nearly all requests are forwarded, and they name more clients
// than the limit has counted. So a CDN is found although it has many addresses, and a visitor's own proxy is not.
func (w *Watch) publicProxy(now int64) (proxy *sample) {
	if !w.nearlyAllForwarded(now) {
		return nil
	}
	counted, named := map[netip.Addr]int{}, map[uint64]bool{}
	for i := range w.samples {
		s := &w.samples[i]
		if !s.recent(now) || !s.forwarded {
			continue
		}
		counted[s.client]++
		named[s.named] = true
		if (proxy == nil || counted[s.client] > counted[proxy.client]) && w.showsProxy(now, s) {
			proxy = s
		}
	}
	if len(named) <= len(counted) {
		return nil
	}
	return proxy
}

// isPrivate reports whether a is a private, loopback or link-local address. It includes
// 100.64.0.0/10 (RFC 6598), which some clouds use for pods.
func isPrivate(a netip.Addr) bool {
	shared := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10)
	return a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast() || shared.Contains(a)
}
