package proxy

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// picker chooses a backend for each attempt, by the request's Placement, by weight or by steering, and
// then one of that backend's addresses.
type picker struct {
	*outbound
	seat  *Seat     // nil unless the listener limits concurrency
	trial *endpoint // an unhealthy address that the next attempt should try, or nil
}

// choose returns the backend for an attempt, or nil if there is none, and moves the request's
// concurrency slot to that backend. failed is the backend of the previous attempt, or nil. choose
// returns failed again only if there is no alternative.
func (k *picker) choose(failed *backend) *backend {
	var b *backend
	k.trial = nil
	switch {
	case k.pin != 0:
		b = k.proxy.pool.backends[k.pin-1]
	case k.steered != nil:
		b = k.bySteering(failed)
	case k.conversation != 0:
		b = k.byAffinity(failed)
	default:
		b = k.byWeight(failed)
	}
	seated := k.seat.moveTo(b, k.proxy.pool, k.proxy.cfg.Concurrency.PerBackend)
	if seated != b {
		k.trial = nil
		if k.pin != 0 {
			return nil
		}
	}
	return seated
}

// byWeight picks a backend by weighted round robin, excluding skip. If the next backend in the
// rotation is unhealthy, byWeight advances the shared round-robin position past it. Merely using
// the following backend would give that one all of the unhealthy backend's requests.
func (k *picker) byWeight(skip *backend) *backend {
	p := k.proxy.pool
	if len(p.backends) == 1 {
		return p.backends[0]
	}
	for range p.table {
		b := p.backends[p.table[(p.turn.Add(1)-1)%uint64(len(p.table))]]
		if k.accepts(b, skip) {
			return b
		}
	}
	return p.healthiest(skip) // concurrent requests advanced the rotation past all healthy backends
}

// accepts reports whether the request may go to b: b is healthy, due for a trial, or no worse than
// the other backends except skip.
func (k *picker) accepts(b, skip *backend) bool {
	if b == skip {
		return false
	}
	s := b.addresses.state()
	return s == inUse || k.claimTrial(b, 0) || s <= k.proxy.pool.best(skip)
}

// claimTrial reports whether this request should be sent to one of b's ejected addresses, to test
// whether the address has recovered. The address's backoff must have expired at least overdue
// nanoseconds ago.
func (k *picker) claimTrial(b *backend, overdue int64) bool {
	k.proxy.pool.refreshAddresses(k.out.Context(), b, lookupEvery, never) // the backend may have new addresses
	if b.addresses.state() == keyIsRefused {
		return b.addresses.key.trial(k.proxy.pool.Now()-overdue, k.proxy.pool.keyTest(&k.request), k.sender(), true)
	}
	for _, e := range b.addresses.list() {
		if k.tries(b, e, overdue) {
			k.trial = e
			return true
		}
	}
	return false
}

// tries reports whether this request may be sent to the ejected address e as a trial. If a prober
// is running, an unreachable address is tested only by probes, because a client request could wait
// seconds for the connection.
func (k *picker) tries(b *backend, e *endpoint, overdue int64) bool {
	if e.state() == unreachable && b.addresses.watchers.Load() > 0 {
		return false
	}
	now := k.proxy.pool.Now() - overdue
	return e.claimTrial(now, k.caller()) || e.untried(now, &k.request, true)
}

// address returns the address of b to use for an attempt, excluding failed. It returns nil if there
// is no other.
func (k *picker) address(b *backend, failed *endpoint) *endpoint {
	if e := k.trial; e != nil {
		k.trial = nil
		return e
	}
	k.proxy.pool.refreshAddresses(k.out.Context(), b, lookupEvery, lookupStale)
	list, best := b.addresses.list(), b.addresses.healthiest(failed)
	if len(list) == 1 || best == nil {
		return best
	}
	fits := func(e *endpoint) bool {
		if e == failed {
			return false
		}
		mayBeTrial := failed == nil // after a failure, the request does not test an ejected address
		return e.state() <= best.state() || mayBeTrial && k.tries(b, e, 0)
	}
	if key := k.stickyKey(); key != "" {
		if preferred := rendezvous(key, list, func(*endpoint) bool { return true }); fits(preferred) {
			return preferred
		}
		if e := rendezvous(key, list, func(e *endpoint) bool { return e != failed && e.state() <= best.state() }); e != nil {
			return e
		}
	}
	for range list {
		if e := list[(b.addresses.turn.Add(1)-1)%uint64(len(list))]; fits(e) {
			return e
		}
	}
	return best
}

// rendezvous picks an address for key by rendezvous hashing, so a key moves only if its address is
// removed, or to a newly added address.
func rendezvous(key string, list []*endpoint, fits func(*endpoint) bool) (best *endpoint) {
	hash, highest := xxhash.Sum64String(key), uint64(0)
	for _, e := range list {
		high, low := bits.Mul64(hash^e.seed, e.seed|1)
		if score := high ^ low; score >= highest && fits(e) {
			best, highest = e, score
		}
	}
	return best
}

// healthiest returns a backend in the best health state, excluding skip unless it is the only one.
func (p *pool) healthiest(skip *backend) *backend {
	best, rank := skip, unreachable+1
	for _, b := range p.backends {
		if s := b.addresses.state(); b != skip && s < rank {
			best, rank = b, s
			if s == inUse {
				break
			}
		}
	}
	return best
}

// best returns the best health state among the backends, excluding skip.
func (p *pool) best(skip *backend) healthState { return p.healthiest(skip).addresses.state() }

// serves reports whether a backend currently receives requests. best is the best health state in
// its pool.
func (p *pool) serves(b *backend, best healthState) bool {
	if p.routes != nil && best < failsProbes && p.ejected(b) {
		return false
	}
	return b.addresses.state() <= best
}

func (p *pool) ejected(b *backend) bool { return p.routes.Health(b.index).Down != "" }

// usable counts the backends that get requests.
func (p *pool) usable() (n int) {
	best := p.best(nil)
	for _, b := range p.backends {
		if p.serves(b, best) {
			n++
		}
	}
	return max(n, 1)
}

// endpoints yields all addresses with their backends.
func (p *pool) endpoints(yield func(*endpoint, *backend) bool) {
	for _, b := range p.backends {
		for _, e := range b.addresses.list() {
			if !yield(e, b) {
				return
			}
		}
	}
}
