package proxy

import (
	"cmp"
	"encoding/binary"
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
