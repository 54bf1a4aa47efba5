// Package authority derives a cluster's TLS certificates from a gossip key, so that mutual TLS
// needs no set-up beyond that key.
//
// Each key has one certificate authority. It issues a server certificate to the nodes, and a client
// certificate to the proxies of each listener. A client certificate reveals neither the gossip key
// nor the authority's key, and no client accepts it as a node's.
//
// The same key always gives the same bytes, at every node and in every release, because proxies
// keep copies. Certificates do not expire: they end when their gossip key is removed.
package authority

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"math/big"
	"net"
	"slices"
	"strconv"
	"time"
)

// Authority issues the certificates of one gossip key.
type Authority struct {
	gossipKey []byte
	id        string
	key       *ecdsa.PrivateKey
	root      *x509.Certificate
}

// Of returns the authority of a gossip key. It takes some tenths of a millisecond.
func Of(gossipKey []byte) *Authority {
	a := &Authority{gossipKey: slices.Clone(gossipKey)}
	a.id, a.key = hex.EncodeToString(a.derive("id")[:6]), a.privateKey("authority")
	root := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Subak authority " + a.id},
		IsCA:    true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a.root = a.sign(root, root, a.key)
	return a
}

// ID tells the authorities of different keys apart, and is no secret.
func (a *Authority) ID() string { return a.id }

// ServerName is the name for which a client asks, and which it finds in a node's certificate. It
// differs between keys, so that a node with several keys can choose the certificate.
func (a *Authority) ServerName() string { return a.id + ".subak.invalid" }

// Root returns the certificate against which both ends verify each other.
func (a *Authority) Root() *x509.Certificate { return a.root }

// Node returns a node's server certificate, for [Authority.ServerName] and for hosts, which are
// names or IP addresses.
func (a *Authority) Node(hosts ...string) *tls.Certificate {
	c := &x509.Certificate{Subject: pkix.Name{CommonName: "Subak node"}, DNSNames: []string{a.ServerName()}}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else if isASCII(host) {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	return a.issue(c, x509.ExtKeyUsageServerAuth, "node")
}

// Proxy returns the client certificate of the proxies that ask the named listener.
func (a *Authority) Proxy(listener string) *tls.Certificate {
	// A common name has at most 64 characters, so the listener is in another attribute.
	c := &x509.Certificate{Subject: pkix.Name{CommonName: "Subak proxy", SerialNumber: Tag(listener)}}
	return a.issue(c, x509.ExtKeyUsageClientAuth, "proxy "+listener)
}

// Tag returns the form in which a proxy's certificate names a listener.
func Tag(listener string) string {
	sum := sha256.Sum256([]byte(listener))
	return hex.EncodeToString(sum[:16])
}

// TagOf returns the [Tag] in a proxy's certificate, which the caller must have verified.
func TagOf(proxy *x509.Certificate) string { return proxy.Subject.SerialNumber }

// CertificatePEM encodes a certificate.
func CertificatePEM(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

// KeyPEM encodes the private key of a certificate of this package.
func KeyPEM(c *tls.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(c.PrivateKey))})
}

func (a *Authority) derive(purpose string) []byte {
	return must(hkdf.Key(sha256.New, a.gossipKey, nil, "subak tls "+purpose, 32))
}

// privateKey uses P-256, because neither Envoy nor browsers accept Ed25519.
func (a *Authority) privateKey(purpose string) *ecdsa.PrivateKey {
	for attempt := 0; ; attempt++ { // one in 2^32 numbers is no key
		key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), a.derive("key "+strconv.Itoa(attempt)+" "+purpose))
		if err == nil {
			return key
		}
	}
}

func (a *Authority) issue(c *x509.Certificate, use x509.ExtKeyUsage, purpose string) *tls.Certificate {
	c.KeyUsage, c.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{use}
	key := a.privateKey(purpose)
	leaf := a.sign(c, a.root, key)
	return &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

func (a *Authority) sign(c, issuer *x509.Certificate, subject *ecdsa.PrivateKey) *x509.Certificate {
	// Firefox refuses two different certificates with one issuer and serial number.
	identity := c.Subject.String()
	for _, name := range c.DNSNames {
		identity += " " + name
	}
	for _, ip := range c.IPAddresses {
		identity += " " + ip.String()
	}
	c.SerialNumber = new(big.Int).SetBytes(a.derive("serial " + identity)[:16])
	c.BasicConstraintsValid = true
	c.NotBefore = time.Unix(0, 0)                                            // valid also where the clock is wrong
	c.NotAfter = time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC) // "no expiration" in RFC 5280

	// Without a source of randomness, the signature is the deterministic one of RFC 6979.
	return must(x509.ParseCertificate(must(x509.CreateCertificate(nil, c, issuer, &subject.PublicKey, a.key))))
}

func isASCII(s string) bool {
	return !slices.ContainsFunc([]byte(s), func(b byte) bool { return b >= 0x80 })
}

// must is for calls whose arguments are all valid by construction.
func must[T any](v T, err error) T {
	if err != nil {
		panic("authority: " + err.Error())
	}
	return v
}
