package certdir

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"
	"unique"
)

// maxChain bounds a completed chain, with the server's certificate. Java rejects longer ones.
const maxChain = 10

// authority is the DER form of a CA's certificate. Some tools save a copy for each domain.
type authority = unique.Handle[string]

// authoritiesIn returns the certificates in a file that has no server certificate.
func authoritiesIn(text []byte) (found []authority) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			found = append(found, unique.Make(string(block.Bytes)))
		}
	}
	return found
}

// completer adds issuers from other files to the chains of one scan. It ignores what this machine
// trusts, because an older client may need a cross-signed root that this machine does not.
type completer struct {
	now     time.Time
	issuers []*x509.Certificate          // from files of their own, the last to expire first
	until   time.Time                    // when one of those next becomes valid or expires; zero if never
	parsed  map[string]*x509.Certificate // by DER form, since thousands of certificates share a few chains
}

func newCompleter(pairs map[string]*pair, now time.Time) *completer {
	x := &completer{now: now, parsed: map[string]*x509.Certificate{}}
	for _, p := range pairs {
		for _, a := range p.authorities {
			x.intermediate(a.Value())
		}
	}
	for _, c := range x.parsed {
		if c != nil {
			x.issuers = append(x.issuers, c)
		}
	}
	slices.SortFunc(x.issuers, func(a, b *x509.Certificate) int {
		return cmp.Or(b.NotAfter.Compare(a.NotAfter), bytes.Compare(a.Raw, b.Raw))
	})
	return x
}

// intermediate parses a CA's certificate. It returns nil for a self-signed root, which no client needs,
// and for one that is not valid now, for which some clients reject an otherwise good chain.
func (x *completer) intermediate(der string) *x509.Certificate {
	if c, known := x.parsed[der]; known {
		return c
	}
	x.parsed[der] = nil
	c, err := x509.ParseCertificate([]byte(der))
	switch {
	case err != nil || !c.IsCA || selfSigned(c) || x.now.After(c.NotAfter):
	case x.now.Before(c.NotBefore):
		x.expireAt(c.NotBefore)
	default:
		x.expireAt(c.NotAfter)
		x.parsed[der] = c
	}
	return x.parsed[der]
}

func (x *completer) expireAt(t time.Time) {
	if x.until.IsZero() || t.Before(x.until) {
		x.until = t
	}
}

// complete returns the chain of c's own file, followed by the issuers that it lacks.
func (x *completer) complete(c *certificate) [][]byte {
	chain := slices.Clip(c.Certificate.Certificate)
	if len(x.issuers) == 0 {
		return chain
	}
	var own []*x509.Certificate
	for _, der := range chain[1:] {
		if issuer := x.intermediate(string(der)); issuer != nil {
			own = append(own, issuer)
		}
	}
	for _, issuer := range appendIssuers(nil, []*x509.Certificate{c.Leaf}, slices.Concat(own, x.issuers)) {
		if len(chain) < maxChain && !slices.Contains(own, issuer) {
			chain = append(chain, issuer.Raw)
		}
	}
	return chain
}

// appendIssuers appends the candidates that lead from the end of path towards a root, depth first. An
// authority that several roots have signed appears once for each, and a client uses the one that it can
// verify (RFC 8446, section 4.4.2).
func appendIssuers(found, path, candidates []*x509.Certificate) []*x509.Certificate {
	for _, next := range candidates {
		if !issuedBy(path[len(path)-1], next) {
			continue
		}
		repeats := slices.ContainsFunc(found, func(c *x509.Certificate) bool { return sameKeyAndIssuer(c, next) })
		loops := slices.ContainsFunc(path, func(c *x509.Certificate) bool { return issuedBy(next, c) })
		if !repeats && !loops {
			found = appendIssuers(append(found, next), append(path, next), candidates)
		}
	}
	return found
}

func sameKeyAndIssuer(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo) && bytes.Equal(a.RawIssuer, b.RawIssuer)
}

func selfSigned(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

func issuedBy(c, issuer *x509.Certificate) bool {
	if !bytes.Equal(c.RawIssuer, issuer.RawSubject) {
		return false
	}
	if len(c.AuthorityKeyId) > 0 {
		return bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId)
	}
	return c.CheckSignatureFrom(issuer) == nil
}
