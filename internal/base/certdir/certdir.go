// Package certdir loads the server certificates in a directory, and chooses one by the name that a
// client asks for (SNI).
//
// layout.go finds the files, pair.go reads a certificate with its key, chain.go completes its chain,
// trust.go verifies it, and index.go chooses.
//
// A file that cannot be used keeps its former certificate, and does not affect the others. Handshakes
// read one pointer and never wait for a scan. Everything is safe for concurrent use; nothing starts a
// goroutine or reads a clock.
package certdir

import (
	"crypto/tls"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Dir holds the certificates that were last loaded from a directory.
type Dir struct {
	path    string
	current atomic.Pointer[index]

	mu       sync.Mutex
	pairs    map[string]*pair // by the certificate's path; guarded by mu
	problems []string         // of the last scan, sorted; guarded by mu
}

// Open loads a directory. Files that cannot be used are no error; see [Dir.Problems].
func Open(path string, now time.Time) (*Dir, error) {
	d := &Dir{path: path, pairs: map[string]*pair{}}
	d.current.Store(newIndex(nil, now))
	if _, err := d.Scan(now); err != nil {
		return nil, err
	}
	return d, nil
}

// Scan loads the files that have changed, and reports whether any certificate has. After an error,
// all certificates stay in use.
func (d *Dir) Scan(now time.Time) (changed bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := listing{keys: make(map[string]string, len(d.pairs)), unreadable: map[string]error{}}
	if err := found.add(d.path, 0); err != nil {
		d.problems = []string{err.Error()}
		return false, err
	}
	d.problems = nil
	for _, err := range found.unreadable {
		d.problems = append(d.problems, err.Error())
	}
	for certFile, keyFile := range found.keys {
		p := d.pairs[certFile]
		if p == nil {
			p = &pair{}
			d.pairs[certFile] = p
		}
		before := *p
		if err := p.refresh(certFile, keyFile, now); err != nil {
			d.problems = append(d.problems, fmt.Sprintf("%s: %v", certFile, err))
		}
		changed = changed || p.loaded != before.loaded || !slices.Equal(p.authorities, before.authorities)
		p.missing = false
	}
	slices.Sort(d.problems)
	if changed = d.dropMissing(&found) || changed || d.current.Load().outdated(now); changed {
		d.current.Store(newIndex(d.pairs, now))
	}
	return changed, nil
}

// dropMissing drops the certificates whose files were missing in two scans in a row. One scan is not
// enough, because some tools delete a file before they write it again.
func (d *Dir) dropMissing(found *listing) (dropped bool) {
	for certFile, p := range d.pairs {
		if _, ok := found.keys[certFile]; ok || found.hides(certFile) {
			continue
		}
		if p.missing {
			delete(d.pairs, certFile)
			dropped = dropped || p.loaded != nil || p.authorities != nil
		}
		p.missing = true
	}
	return dropped
}

// Choose returns the certificate for a handshake, or nil if there is none for its server name.
func (d *Dir) Choose(hello *tls.ClientHelloInfo, now time.Time) *tls.Certificate {
	return d.current.Load().choose(hello, now)
}

// Len returns the number of certificates in use.
func (d *Dir) Len() int { return d.current.Load().count }

// Expires returns the first time at which some name has no valid certificate left. ok is false
// without certificates.
func (d *Dir) Expires() (first time.Time, ok bool) {
	if needed := d.current.Load().needed; len(needed) > 0 {
		return needed[0].Leaf.NotAfter, true
	}
	return time.Time{}, false
}

// Problems names each file that the last scan could not use, with the reason.
func (d *Dir) Problems() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.problems)
}

// Untrusted names each certificate that does not pass [Verify], with the reason.
func (d *Dir) Untrusted() []string { return slices.Clone(d.current.Load().untrusted) }

// Expiring names the certificates that no other replaces and that are in the last sixth of their
// lifetime, or past it. ACME clients renew when a third is left, so their renewal has failed by then.
func (d *Dir) Expiring(now time.Time) (lines []string) {
	for _, c := range d.current.Load().needed {
		end, verb := c.Leaf.NotAfter, "expires"
		if end.Sub(now) > end.Sub(c.Leaf.NotBefore)/6 {
			continue
		}
		if now.After(end) {
			verb = "expired"
		}
		lines = append(lines, fmt.Sprintf("%s: the certificate for %s %s on %s; renew or remove it", c.file, c.names[0], verb, end.UTC().Format(time.DateOnly)))
	}
	return lines
}
