package proxy

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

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
