package certdir

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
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
	// One that does not verify is no successor of one that does.
	needed    []*certificate
	untrusted []string  // sorted
	until     time.Time // when the chains must be completed again; zero if never
}

func newIndex(pairs map[string]*pair, now time.Time) *index {
	var all []*certificate
	chains := newCompleter(pairs, now)
	v := verifier{now: now, trustedIssuers: map[string]*x509.Certificate{}}
	for _, p := range pairs {
		if p.loaded != nil {
			c := *p.loaded
			c.Certificate.Certificate = chains.complete(&c)
			c.untrusted = v.verify(&c.Certificate)
			all = append(all, &c)
		}
	}
	// RSA comes last, because its signatures take many times as long.
	slices.SortFunc(all, func(a, b *certificate) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), compareExpiry(b, a))
	})
	x := &index{byName: make(map[string][]*certificate, len(all)), count: len(all), until: chains.until}
	for _, c := range all {
		for _, name := range c.names {
			x.byName[name] = append(x.byName[name], c)
		}
		if c.untrusted != nil {
			x.untrusted = append(x.untrusted, fmt.Sprintf("%s: browsers will reject the certificate for %s: %v", c.file, c.names[0], c.untrusted))
		}
	}
	slices.Sort(x.untrusted)
	for name, exact := range x.byName {
		x.needed = append(x.needed, slices.MaxFunc(slices.Concat(exact, x.byWildcard(name)), compareSuccessors))
	}
	slices.SortFunc(x.needed, compareExpiry)
	x.needed = slices.Compact(x.needed)
	return x
}

func (x *index) outdated(now time.Time) bool { return !x.until.IsZero() && now.After(x.until) }

func (c *certificate) rank() int {
	if c.Leaf.PublicKeyAlgorithm == x509.RSA {
		return 1
	}
	return 0
}

// compareExpiry breaks a tie by the length of the chain, since a certificate may be saved with and without it.
func compareExpiry(a, b *certificate) int {
	return cmp.Or(a.Leaf.NotAfter.Compare(b.Leaf.NotAfter), cmp.Compare(len(a.Certificate.Certificate), len(b.Certificate.Certificate)), strings.Compare(a.file, b.file))
}

func compareSuccessors(a, b *certificate) int {
	switch {
	case a.untrusted == nil && b.untrusted != nil:
		return 1
	case a.untrusted != nil && b.untrusted == nil:
		return -1
	}
	return compareExpiry(a, b)
}

// byWildcard returns the certificates whose wildcard covers a name. A wildcard stands for one label.
func (x *index) byWildcard(name string) []*certificate {
	if dot := strings.IndexByte(name, '.'); dot > 0 {
		return x.byName["*"+name[dot:]]
	}
	return nil
}

// choose returns the first valid and trusted certificate that the client supports, trying exact names before
// wildcards. Failing that, it returns a valid one, or else an invalid one, so that the client can show the reason.
func (x *index) choose(hello *tls.ClientHelloInfo, now time.Time) *tls.Certificate {
	var untrusted, invalid *tls.Certificate
	_, name, _ := hostname.Parse(hello.ServerName) // empty if it is malformed
	algorithms := *hello
	algorithms.ServerName = "" // SupportsCertificate would compare it too, but not with a common name
	for _, list := range [...][]*certificate{x.byName[name], x.byWildcard(name)} {
		for _, c := range list {
			if algorithms.SupportsCertificate(&c.Certificate) != nil {
				continue
			}
			switch {
			case now.Before(c.Leaf.NotBefore) || now.After(c.Leaf.NotAfter):
				invalid = cmp.Or(invalid, &c.Certificate)
			case c.untrusted != nil:
				untrusted = cmp.Or(untrusted, &c.Certificate)
			default:
				return &c.Certificate
			}
		}
	}
	return cmp.Or(untrusted, invalid)
}
