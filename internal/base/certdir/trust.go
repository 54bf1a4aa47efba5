package certdir

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
	"unique"
)

// maxChain bounds a completed chain, since authorities can sign each other.
const maxChain = 5

// Verify returns why clients that trust the authorities of this machine would reject a certificate.
// It disregards the certificate's own dates, which are reported separately. c.Leaf must be set.
func Verify(c *tls.Certificate, now time.Time) error {
	if now.Before(c.Leaf.NotBefore) {
		now = c.Leaf.NotBefore
	} else if now.After(c.Leaf.NotAfter) {
		now = c.Leaf.NotAfter
	}
	err := verifyChain(c.Leaf, c.Certificate[1:], now)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); !unknown {
		return err
	}
	if bytes.Equal(c.Leaf.RawIssuer, c.Leaf.RawSubject) {
		return errors.New("it is self-signed")
	}
	if len(c.Certificate) == 1 {
		return fmt.Errorf("it has no chain, and its issuer %q is not a trusted authority", c.Leaf.Issuer)
	}
	return fmt.Errorf("its chain from %q leads to no trusted authority, as with a staging certificate", c.Leaf.Issuer)
}

func verifyChain(first *x509.Certificate, rest [][]byte, now time.Time) error {
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, der := range rest {
		if c, err := x509.ParseCertificate(der); err == nil {
			options.Intermediates.AddCert(c)
		}
	}
	_, err := first.Verify(options)
	return err
}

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

// verifier completes and verifies the certificates of one scan.
type verifier struct {
	now           time.Time
	intermediates []*x509.Certificate // from files of their own, the last to expire first
	// Thousands of certificates share a few chains, and each signature takes up to a millisecond.
	trustedIssuers map[string]*x509.Certificate // the first of each chain; nil if the chain does not verify
}

func newVerifier(pairs map[string]*pair, now time.Time) *verifier {
	v := &verifier{now: now, trustedIssuers: map[string]*x509.Certificate{}}
	seen := map[authority]bool{}
	for _, p := range pairs {
		for _, a := range p.authorities {
			if seen[a] {
				continue
			}
			seen[a] = true
			if c, err := x509.ParseCertificate([]byte(a.Value())); err == nil && c.IsCA && !bytes.Equal(c.RawIssuer, c.RawSubject) {
				v.intermediates = append(v.intermediates, c)
			}
		}
	}
	slices.SortFunc(v.intermediates, func(a, b *x509.Certificate) int {
		return cmp.Or(b.NotAfter.Compare(a.NotAfter), bytes.Compare(a.Raw, b.Raw))
	})
	return v
}

// prepare returns a copy of c with its verdict. If c does not verify, the copy has any further issuers
// that other files provide, which clients with other authorities than this machine's need too.
func (v *verifier) prepare(c certificate) *certificate {
	for c.untrusted = v.verify(&c.Certificate); c.untrusted != nil; c.untrusted = v.verify(&c.Certificate) {
		issuer := v.nextIssuer(c.Certificate.Certificate)
		if issuer == nil {
			break
		}
		c.Certificate.Certificate = append(slices.Clip(c.Certificate.Certificate), issuer.Raw)
	}
	return &c
}

func (v *verifier) nextIssuer(chain [][]byte) *x509.Certificate {
	if len(v.intermediates) == 0 || len(chain) >= maxChain {
		return nil
	}
	last, err := x509.ParseCertificate(chain[len(chain)-1])
	if err != nil {
		return nil
	}
	if i := slices.IndexFunc(v.intermediates, func(issuer *x509.Certificate) bool { return issuedBy(last, issuer) }); i >= 0 {
		return v.intermediates[i]
	}
	return nil
}

// verify is Verify, but checks the signatures of each chain only once. It looks for an operator's
// mistakes rather than for forgeries, so it accepts a certificate that names a trusted issuer's key.
func (v *verifier) verify(c *tls.Certificate) error {
	if chain := c.Certificate[1:]; len(chain) > 0 {
		if issuer := v.trustedIssuer(chain); issuer != nil && issuedBy(c.Leaf, issuer) {
			return nil
		}
	}
	return Verify(c, v.now)
}

func (v *verifier) trustedIssuer(chain [][]byte) *x509.Certificate {
	joined := string(bytes.Join(chain, nil))
	if issuer, known := v.trustedIssuers[joined]; known {
		return issuer
	}
	issuer, err := x509.ParseCertificate(chain[0])
	if err != nil || verifyChain(issuer, chain[1:], v.now) != nil {
		issuer = nil
	}
	v.trustedIssuers[joined] = issuer
	return issuer
}

func issuedBy(c, issuer *x509.Certificate) bool {
	if !bytes.Equal(c.RawIssuer, issuer.RawSubject) {
		return false
	}
	if len(c.AuthorityKeyId) > 0 {
		return bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId)
	}
	return c.CheckSignatureFrom(issuer) == nil
}
