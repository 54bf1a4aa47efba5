package certdir

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/hostname"
)

// index finds certificates by name. It is immutable.
type index struct {
	byName map[string][]*certificate // in order of preference
	count  int
	// needed lists the certificates that are the last to expire for one of their names, earliest first.
	needed []*certificate
}

func newIndex(pairs map[string]*pair) *index {
	var all []*certificate
	for _, p := range pairs {
		if p.loaded != nil {
			all = append(all, p.loaded)
		}
	}
	// RSA comes last, because its signatures take many times as long.
	slices.SortFunc(all, func(a, b *certificate) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), compareExpiry(b, a))
	})
	x := &index{byName: make(map[string][]*certificate, len(all)), count: len(all)}
	for _, c := range all {
		for _, name := range c.names {
			x.byName[name] = append(x.byName[name], c)
		}
	}
	for name, exact := range x.byName {
		x.needed = append(x.needed, slices.MaxFunc(slices.Concat(exact, x.byWildcard(name)), compareExpiry))
	}
	slices.SortFunc(x.needed, compareExpiry)
	x.needed = slices.Compact(x.needed)
	return x
}

func (c *certificate) rank() int {
	if c.Leaf.PublicKeyAlgorithm == x509.RSA {
		return 1
	}
	return 0
}

func compareExpiry(a, b *certificate) int {
	return cmp.Or(a.Leaf.NotAfter.Compare(b.Leaf.NotAfter), strings.Compare(a.file, b.file))
}

// byWildcard returns the certificates whose wildcard covers a name. A wildcard stands for one label.
func (x *index) byWildcard(name string) []*certificate {
	if dot := strings.IndexByte(name, '.'); dot > 0 {
		return x.byName["*"+name[dot:]]
	}
	return nil
}

// choose returns the first valid certificate that the client supports, trying exact names before
// wildcards. If none is valid, it returns an invalid one, so that the client can show the reason.
func (x *index) choose(hello *tls.ClientHelloInfo, now time.Time) (invalid *tls.Certificate) {
	_, name, _ := hostname.Parse(hello.ServerName) // empty if it is malformed
	algorithms := *hello
	algorithms.ServerName = "" // SupportsCertificate would compare it too, but not with a common name
	for _, list := range [...][]*certificate{x.byName[name], x.byWildcard(name)} {
		for _, c := range list {
			if algorithms.SupportsCertificate(&c.Certificate) != nil {
				continue
			}
			if !now.Before(c.Leaf.NotBefore) && !now.After(c.Leaf.NotAfter) {
				return &c.Certificate
			}
			invalid = cmp.Or(invalid, &c.Certificate)
		}
	}
	return invalid
}
