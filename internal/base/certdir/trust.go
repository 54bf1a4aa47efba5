package certdir

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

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
	if selfSigned(c.Leaf) {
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

// verifier verifies the certificates of one scan.
type verifier struct {
	now time.Time
	// Thousands of certificates share a few chains, and each signature takes up to a millisecond.
	trustedIssuers map[string]*x509.Certificate // the first of each chain; nil if the chain does not verify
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
