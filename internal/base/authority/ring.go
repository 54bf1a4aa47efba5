package authority

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
)

// Ring follows the gossip keys of a running node, of which there are several during a rotation. It is
// safe for concurrent use.
type Ring struct {
	keys  func() [][]byte
	hosts []string

	mu      sync.Mutex
	entries []ringEntry // guarded by mu
}

type ringEntry struct {
	*Authority
	node *tls.Certificate
}

// NewRing returns a Ring that calls keys at each use. hosts are those of [Authority.Node].
func NewRing(keys func() [][]byte, hosts ...string) *Ring { return &Ring{keys: keys, hosts: hosts} }

// ErrNoKey means that the node has no gossip key from which to derive a certificate.
var ErrNoKey = errors.New("no gossip key")

// GetCertificate is for [tls.Config]. It returns the node's certificate of the key whose
// [Authority.ServerName] the client asks for, or else that of the first key.
func (r *Ring) GetCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	entries := r.current()
	if len(entries) == 0 {
		return nil, ErrNoKey
	}
	asked := slices.IndexFunc(entries, func(e ringEntry) bool { return e.node.Leaf.DNSNames[0] == hello.ServerName })
	return entries[max(asked, 0)].node, nil
}

// Roots returns the authorities of all present keys.
func (r *Ring) Roots() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, e := range r.current() {
		pool.AddCert(e.root)
	}
	return pool
}

// IDOf returns the ID of the authority that has this root, unless its key has been removed.
func (r *Ring) IDOf(root *x509.Certificate) (id string, ok bool) {
	for _, e := range r.current() {
		if e.root.Equal(root) {
			return e.id, true
		}
	}
	return "", false
}

// FirstID returns the ID of the first key's authority, or "" if there is no key.
func (r *Ring) FirstID() string {
	if entries := r.current(); len(entries) > 0 {
		return entries[0].id
	}
	return ""
}

func (r *Ring) current() []ringEntry {
	keys := r.keys()
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.EqualFunc(r.entries, keys, func(e ringEntry, key []byte) bool { return bytes.Equal(e.gossipKey, key) }) {
		return r.entries
	}
	r.entries = make([]ringEntry, len(keys))
	for i, key := range keys {
		a := Of(key)
		r.entries[i] = ringEntry{a, a.Node(r.hosts...)}
	}
	return r.entries
}
