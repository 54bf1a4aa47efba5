package authority

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"testing"
)

var oldKey, newKey = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)

func verify(c *tls.Certificate, root *x509.Certificate, use x509.ExtKeyUsage, name string) error {
	roots := x509.NewCertPool()
	roots.AddCert(root)
	_, err := c.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, KeyUsages: []x509.ExtKeyUsage{use}})
	return err
}

func TestAProxyCannotPoseAsANode(t *testing.T) {
	a := Of(oldKey)
	for _, name := range []string{a.ServerName(), "a.example", "10.0.0.1"} {
		if err := verify(a.Node("a.example", "10.0.0.1", "bücher.example"), a.Root(), x509.ExtKeyUsageServerAuth, name); err != nil {
			t.Errorf("a node as %s: %v", name, err)
		}
	}
	proxy := a.Proxy(a.ServerName())
	if err := verify(proxy, a.Root(), x509.ExtKeyUsageClientAuth, ""); err != nil {
		t.Errorf("a proxy as a client: %v", err)
	}
	if verify(proxy, a.Root(), x509.ExtKeyUsageServerAuth, "") == nil || proxy.Leaf.IsCA {
		t.Error("a proxy's certificate serves as a node's, or can issue one")
	}
	if verify(proxy, Of(newKey).Root(), x509.ExtKeyUsageClientAuth, "") == nil {
		t.Error("the authority of another key accepts the proxy")
	}
	keys := []string{string(KeyPEM(proxy)), string(KeyPEM(a.Node())), string(KeyPEM(a.Proxy("web"))), string(KeyPEM(&tls.Certificate{PrivateKey: a.key}))}
	slices.Sort(keys)
	if len(slices.Compact(keys)) != 4 {
		t.Error("two certificates share a private key")
	}
	if TagOf(a.Proxy("web").Leaf) != Tag("web") || Tag("web") == Tag("api") {
		t.Error("a certificate does not name its listener")
	}
}

// Proxies keep these files across upgrades of the nodes.
func TestTheFilesOfAKeyNeverChange(t *testing.T) {
	a := Of(oldKey)
	proxy := a.Proxy("web")
	got := fmt.Sprintf("%s %x", a.ServerName(), sha256.Sum256(slices.Concat(CertificatePEM(a.Root()), CertificatePEM(proxy.Leaf), KeyPEM(proxy))))
	if want := "61120f8188f6.subak.invalid 6adb8c2f9d7ed9cb644e5428f6105fc208e97712397617578fb8cfd5b6158113"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestARingFollowsARotation(t *testing.T) {
	var keys [][]byte
	ring := NewRing(func() [][]byte { return keys })
	serves := func(asked string, key []byte) bool {
		c, err := ring.GetCertificate(&tls.ClientHelloInfo{ServerName: asked})
		return err == nil && verify(c, Of(key).Root(), x509.ExtKeyUsageServerAuth, "") == nil
	}
	if _, err := ring.GetCertificate(&tls.ClientHelloInfo{}); !errors.Is(err, ErrNoKey) {
		t.Errorf("without a key: %v", err)
	}
	keys = [][]byte{newKey, oldKey}
	if !serves(Of(oldKey).ServerName(), oldKey) || !serves(Of(newKey).ServerName(), newKey) || !serves("", newKey) {
		t.Error("a client does not get the certificate of its key")
	}
	accepts := func() bool {
		_, err := Of(oldKey).Proxy("web").Leaf.Verify(x509.VerifyOptions{Roots: ring.Roots(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err == nil
	}
	if id, _ := ring.IDOf(Of(oldKey).Root()); id != Of(oldKey).ID() || ring.FirstID() != Of(newKey).ID() || !accepts() {
		t.Error("the old key ends before it is removed")
	}
	keys = keys[:1]
	if _, has := ring.IDOf(Of(oldKey).Root()); has || accepts() || serves(Of(oldKey).ServerName(), oldKey) {
		t.Error("the old key outlasts its removal")
	}
}
