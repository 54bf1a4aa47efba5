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
	// lookupEvery is the DNS refresh interval, equal to Envoy's default. Go's resolver does not
	// expose a record's TTL.
	lookupEvery = 5 * time.Second
	// A request waits for a new DNS lookup in two cases: the last lookup is older than lookupStale,
	// or no address is reachable and the last lookup is older than lookupSoonest.
	lookupStale, lookupSoonest = time.Minute, 250 * time.Millisecond
	// lookupTimeout is long enough for the resolver to try a second DNS server after its usual 5 s
	// timeout for the first.
	lookupTimeout = 12 * time.Second
)

// addressSet holds the addresses to which a backend's URL resolves. They share the backend's
// requests evenly.
type addressSet struct {
	name       string // the host name to resolve; empty if no lookup is needed
	endpoints  atomic.Pointer[[]*endpoint]
	turn       atomic.Uint64
	watchers   atomic.Int32 // the number of running probers, which detect when an address is reachable again
	stale      atomic.Bool  // the last lookup failed, and the addresses are from an earlier one
	resolved   atomic.Bool  // at least one lookup has finished
	resolvedAt atomic.Int64 // when the last lookup finished, by the lease clock
	key        keyHealth

	mu      sync.Mutex
	pending chan struct{} // closed when the lookup in progress ends, or nil; guarded by mu
}

// endpoint is one address of a backend.
type endpoint struct {
	// address is the zero value if the transport dials the URL's host itself: when that host is an
	// IP address or has never resolved, or when the caller supplied the transport.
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

// list returns the current addresses. The result is never empty, and must not be modified.
func (s *addressSet) list() []*endpoint { return *s.endpoints.Load() }

// healthiest returns an address in the best health state, excluding skip, or nil if there is no
// other.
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

func (s *addressSet) state() healthState {
	state := s.healthiest(nil).state()
	if s.key.out.Load() {
		return max(state, keyIsRefused)
	}
	return state
}

// unusedFamily reports whether an address is unreachable only because the backend or this machine
// does not use its IP version, as with a server at localhost that listens only on 127.0.0.1. Such
// an address is not reported as a failure.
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

// refreshAddresses starts a DNS lookup of b's name if the last lookup is older than the duration
// every. If the last lookup is older than waitAfter, or there has been none, it also waits for the
// result, for at most dialTimeout.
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

// lookUp resolves a backend's name and replaces its addresses. If the lookup fails, the old
// addresses are kept, because a DNS outage is more likely than a move of all the servers. The
// lookup runs independently of any request, until its timeout or until the backend's transport is
// closed.
func (p *pool) lookUp(b *backend) {
	s := b.addresses
	ctx, cancel := context.WithTimeout(b.link.open, lookupTimeout)
	defer cancel()
	addresses, err := p.Resolver.LookupNetIP(ctx, "ip", s.name)
	switch {
	case err == nil && len(addresses) > 0:
		s.replace(addresses)
		if s.stale.Swap(false) {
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

// replace installs new addresses, keeping the health of those that remain. It sorts them, because
// DNS servers rotate their records.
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
