package proxy

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
)

const (
	// lookupEvery is Envoy's default. Go's resolver does not tell a record's TTL.
	lookupEvery = 5 * time.Second
	// A request waits for the lookup if the last one is older than lookupStale, or if no address
	// can be reached and it is older than lookupSoonest.
	lookupStale, lookupSoonest = time.Minute, 250 * time.Millisecond
	// lookupTimeout lets the resolver ask a second server after its usual 5 s for the first.
	lookupTimeout = 12 * time.Second
)

// addressSet is the addresses behind a backend's URL. They share the backend's requests evenly.
type addressSet struct {
	name       string // to look up; empty if there is nothing to look up
	endpoints  atomic.Pointer[[]*endpoint]
	turn       atomic.Uint64
	watchers   atomic.Int32 // probes that will notice when an address is reachable again
	stale      atomic.Bool  // the last lookup failed, and the addresses are from an earlier one
	resolved   atomic.Bool  // a lookup has ended
	resolvedAt atomic.Int64 // when, by the lease clock

	mu      sync.Mutex
	pending chan struct{} // closed at the end of the lookup under way, or nil; guarded by mu
}

// endpoint is one address of a backend.
type endpoint struct {
	// address is invalid if the transport dials the URL's host itself: that is an address, or
	// has never resolved, or the transport is the user's.
	address netip.Addr
	seed    uint64 // for sticky keys, the same on all nodes
	reached atomic.Bool
	outage  outageLog
	health
}

func (e *endpoint) connected() {
	if !e.reached.Load() {
		e.reached.Store(true)
	}
}

func newAddressSet(u *url.URL, deps Deps) *addressSet {
	s := &addressSet{}
	if _, err := netip.ParseAddr(u.Hostname()); err != nil && deps.Transport == nil {
		s.name = u.Hostname()
	}
	s.endpoints.Store(&[]*endpoint{{}})
	return s
}

// list is never empty, and must not be changed.
func (s *addressSet) list() []*endpoint { return *s.endpoints.Load() }

// healthiest returns an address with the best standing other than not, or nil if there is no other.
func (s *addressSet) healthiest(skip *endpoint) (best *endpoint) {
	for _, e := range s.list() {
		if e == skip {
			continue
		}
		if e.state() == inUse {
			return e
		}
		if best == nil || e.state() < best.state() {
			best = e
		}
	}
	return best
}

func (s *addressSet) state() healthState { return s.healthiest(nil).state() }

// unusedFamily reports whether an address is unreachable only because the backend or this machine does
// without its version of IP, as with a server at localhost that listens on 127.0.0.1. That is no fault.
func (s *addressSet) unusedFamily(e *endpoint) (spare bool) {
	if e.state() != unreachable {
		return false
	}
	for _, other := range s.list() {
		if other.address.Is4() != e.address.Is4() {
			spare = spare || other.state() != unreachable
		} else if other.reached.Load() {
			return false
		}
	}
	return spare
}

// refreshAddresses starts a lookup if the last one is older than every. It waits for it, at most as long
// as for a connection, if the last is older than patience or there has been none.
func (p *pool) refreshAddresses(ctx context.Context, b *backend, every, waitAfter time.Duration) {
	s := b.addresses
	if s.name == "" {
		return
	}
	asked, age := s.resolved.Load(), time.Duration(p.Now()-s.resolvedAt.Load())
	if asked && age < every {
		return
	}
	s.mu.Lock()
	if s.pending == nil {
		s.pending = make(chan struct{})
		go p.lookUp(b)
	}
	done := s.pending
	s.mu.Unlock()
	if asked && age < waitAfter {
		return
	}
	timeout := time.NewTimer(dialTimeout)
	defer timeout.Stop()
	select {
	case <-done:
	case <-timeout.C:
	case <-ctx.Done():
	}
}

// lookUp replaces a site's addresses. A failure keeps them: DNS fails more often than all
// servers move. It belongs to no request, and ends by its timeout or with its link.
func (p *pool) lookUp(b *backend) {
	s := b.addresses
	ctx, cancel := context.WithTimeout(b.link.open, lookupTimeout)
	defer cancel()
	addresses, err := p.Resolver.LookupNetIP(ctx, "ip", s.name)
	switch {
	case err == nil && len(addresses) > 0:
		if s.replace(addresses); s.stale.Swap(false) {
			p.log.Info("backend's name resolves again", "backend", b.name)
		}
	case b.link.open.Err() == nil && s.list()[0].address.IsValid() && !s.stale.Swap(true):
		p.log.Warn("backend keeps its last addresses", "backend", b.name, "cause", "its name does not resolve", "err", err)
	}
	s.resolvedAt.Store(p.Now())
	s.resolved.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.pending)
	s.pending = nil
}

// replace keeps the health of the addresses that stay. It sorts them, because DNS servers
// rotate their answers.
func (s *addressSet) replace(addresses []netip.Addr) {
	known := map[netip.Addr]*endpoint{}
	for _, e := range s.list() {
		known[e.address] = e
	}
	for i, a := range addresses {
		addresses[i] = a.Unmap()
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	var next []*endpoint
	for _, a := range slices.Compact(addresses) {
		if known[a] == nil {
			known[a] = &endpoint{address: a, seed: xxhash.Sum64(a.AsSlice())}
		}
		next = append(next, known[a])
	}
	s.endpoints.Store(&next)
}
