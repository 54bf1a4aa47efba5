package proxy

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Placement ties a request to a backend. The zero value leaves the choice to the round robin.
type Placement struct {
	pin          int    // the index of the only backend allowed, plus 1
	conversation uint64 // requests with the same value, unless 0, prefer the same backend
}

// Pin allows only the backend with the given index, whatever its health.
func Pin(index int) Placement { return Placement{pin: index + 1} }

// Affinity prefers one backend for all requests of a conversation, while that backend is healthy.
func Affinity(conversation uint64) Placement { return Placement{conversation: conversation} }

// Prefer is like Affinity, for a given backend.
func Prefer(id BackendID) Placement { return Affinity(uint64(id)) }

// Pinned returns the argument of Pin.
func (p Placement) Pinned() (index int, ok bool) { return p.pin - 1, p.pin != 0 }

// ranked returns the backends in a conversation's order of preference, by weighted rendezvous
// hashing. The hash of conversation and backend is turned into an exponentially distributed number
// whose rate is the backend's weight. The smallest of such numbers belongs to each backend in
// proportion to its weight. All nodes compute the same order, and removing a backend moves only its
// own conversations, which spread over the others by weight.
func (p *pool) ranked(conversation uint64) []*backend {
	scores := make([]float64, len(p.backends))
	var pair [16]byte
	binary.LittleEndian.PutUint64(pair[:], conversation)
	for i, b := range p.backends {
		binary.LittleEndian.PutUint64(pair[8:], uint64(b.id))
		uniform := float64(xxhash.Sum64(pair[:])>>11+1) / (1 << 53)
		scores[i] = -math.Log(uniform) / float64(b.weight)
		if conversation == uint64(b.id) { // see Prefer
			scores[i] = -1
		}
	}
	return slices.SortedFunc(slices.Values(p.backends), func(a, b *backend) int { return cmp.Compare(scores[a.index], scores[b.index]) })
}

// byAffinity picks the conversation's most preferred backend that is healthy, excluding skip.
func (k *picker) byAffinity(skip *backend) *backend {
	for _, b := range k.proxy.pool.ranked(k.conversation) {
		if k.accepts(b, skip) {
			return b
		}
	}
	return k.proxy.pool.healthiest(skip)
}

// BackendID identifies a backend at every node, and across reloads and restarts. It is never 0.
// Its upper half is a hash of the URL, and its lower half a hash of Backend.Name, which tells apart
// several accounts at one URL. It depends on neither the API key nor the other backends, except
// that backends with equal URLs and names are numbered in their order.
//
// Clients store it inside the IDs of their objects, so its computation must never change.
type BackendID uint64

// SameURL reports whether two backends have the same URL.
func (id BackendID) SameURL(other BackendID) bool { return id>>32 == other>>32 }

// identify returns the ID of b, which is about to be appended to the pool.
func (p *pool) identify(b *backend) BackendID {
	place := xxhash.Sum64String(b.scheme+"://"+b.hostPort+b.base) << 32
	for twins := 0; ; twins++ {
		id := BackendID(place | xxhash.Sum64String(fmt.Sprintf("%d %s", twins, b.account))>>32 | 1)
		if !slices.ContainsFunc(p.backends, func(other *backend) bool { return other.id == id }) {
			return id
		}
	}
}

// Find returns the index of the backend with the given ID. With byURL it instead returns the only
// backend that has the ID's URL, which finds a backend that has been renamed.
func (p *Proxy) Find(id BackendID, byURL bool) (index int, ok bool) {
	matches := 0
	for _, b := range p.pool.backends {
		if b.id == id || byURL && b.id.SameURL(id) {
			index = b.index
			matches++
		}
	}
	return index, matches == 1
}

// BackendID returns the ID of the last attempt's backend, or 0 if there was no attempt.
func (a *attempt) BackendID() BackendID {
	if a.backend == nil {
		return 0
	}
	return a.backend.id
}

// described returns the backend's name for alarms and the log. It adds the account or the position
// if another backend has the same host.
func (p *pool) described(b *backend) string {
	switch {
	case b.headers == nil || !slices.ContainsFunc(p.backends, func(other *backend) bool { return other != b && other.name == b.name }):
		return b.name
	case b.account != "":
		return fmt.Sprintf("%s%s (%s)", b.name, b.base, b.account)
	}
	return fmt.Sprintf("%s%s (backends[%d])", b.name, b.base, b.index)
}
