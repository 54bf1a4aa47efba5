//go:debug x509usefallbackroots=1

package certdir_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/certdir"
)

func today() time.Time { return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) }

type issued struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// issue returns a certificate that expires in some days. A name without a dot is an authority's, and a nil
// issuer makes it a root.
func issue(issuer *issued, name string, days int) *issued {
	public, key, _ := ed25519.GenerateKey(nil)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: today().AddDate(0, 0, -80), NotAfter: today().AddDate(0, 0, days), BasicConstraintsValid: true}
	if c.IsCA = !strings.Contains(name, "."); !c.IsCA {
		c.DNSNames = []string{name}
	}
	if issuer == nil {
		issuer = &issued{c, key}
	}
	der, _ := x509.CreateCertificate(rand.Reader, c, issuer.Certificate, public, issuer.key)
	c, _ = x509.ParseCertificate(der)
	return &issued{c, key}
}

func (c *issued) text() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
}

func (c *issued) keyText() string {
	der, _ := x509.MarshalPKCS8PrivateKey(c.key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (c *issued) withKey() string { return c.keyText() + c.text() }

// trustedRoot is the only authority that this process trusts.
var trustedRoot = sync.OnceValue(func() *issued {
	root, pool := issue(nil, "Root", 999), x509.NewCertPool()
	pool.AddCert(root.Certificate)
	x509.SetFallbackRoots(pool)
	return root
})

func save(t *testing.T, dir string, files map[string]string) string {
	for name, text := range files {
		path := filepath.Join(dir, name)
		os.MkdirAll(filepath.Dir(path), 0o700)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func open(t *testing.T, dir string) *certdir.Dir {
	d, err := certdir.Open(dir, today())
	if err != nil || len(d.Problems()) > 0 {
		t.Fatal(err, d.Problems())
	}
	return d
}

func servedBy(d *certdir.Dir) *tls.Certificate {
	hello := &tls.ClientHelloInfo{ServerName: "a.shop.test", SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: []tls.SignatureScheme{tls.Ed25519}}
	return d.Choose(hello, today())
}

// rejection returns what a client says about the chain that it gets for a.shop.test.
func rejection(d *certdir.Dir) error {
	served := servedBy(d)
	options := x509.VerifyOptions{DNSName: "a.shop.test", Intermediates: x509.NewCertPool(), CurrentTime: today()}
	for _, der := range served.Certificate[1:] {
		c, _ := x509.ParseCertificate(der)
		options.Intermediates.AddCert(c)
	}
	_, err := served.Leaf.Verify(options)
	return err
}

func TestAChainIsTakenFromOtherFiles(t *testing.T) {
	upper := issue(trustedRoot(), "Upper", 900)
	lower := issue(upper, "Lower", 800)
	leaf, chain := issue(lower, "a.shop.test", 60).withKey(), lower.text()+upper.text()
	for name, files := range map[string]map[string]string{
		"cert.pem":   {"a/cert.pem": leaf, "a/chain.pem": chain},
		"lego":       {"a.crt": leaf, "a.issuer.crt": chain},
		"a bundle":   {"a.crt": leaf, "a.ca-bundle": trustedRoot().text() + upper.text() + lower.text()},
		"a half":     {"a/a.pem": leaf + lower.text(), "upper.pem": upper.text()},
		"a namesake": {"a.crt": leaf, "ca.crt": chain, "other.crt": issue(upper, "Lower", 850).text()},
	} {
		if d := open(t, save(t, t.TempDir(), files)); rejection(d) != nil || len(d.Untrusted()) > 0 {
			t.Errorf("%s: %v, and the warnings %q", name, rejection(d), d.Untrusted())
		}
	}
	dir := save(t, t.TempDir(), map[string]string{"a.crt": leaf})
	d := open(t, dir)
	if got := d.Untrusted(); len(got) != 1 || !strings.Contains(got[0], `no chain, and its issuer "CN=Lower"`) {
		t.Errorf("without the chain: %q", got)
	}
	save(t, dir, map[string]string{"ca.crt": chain})
	if changed, _ := d.Scan(today()); !changed || rejection(d) != nil || len(d.Untrusted()) > 0 {
		t.Errorf("after the chain was added: %v, and the warnings %q", rejection(d), d.Untrusted())
	}
}

func TestACertificateThatVerifiesIsNotDisplaced(t *testing.T) {
	issuer, staging := issue(trustedRoot(), "Issuer", 900), issue(issue(nil, "Staging root", 999), "Staging", 900)
	for why, bad := range map[string]string{
		"staging certificate": issue(staging, "a.shop.test", 90).withKey() + staging.text(),
		"self-signed":         issue(nil, "a.shop.test", 90).withKey(),
		"no chain":            issue(issuer, "a.shop.test", 90).withKey(),
		"no trusted":          issue(staging, "a.shop.test", 90).withKey() + issuer.text(),
	} {
		for _, name := range []string{"a.shop.test", "*.shop.test"} {
			d := open(t, save(t, t.TempDir(), map[string]string{"good.pem": issue(issuer, name, 5).withKey() + issuer.text(), "bad.pem": bad}))
			if err := rejection(d); err != nil {
				t.Errorf("%s beside %s: %v", why, name, err)
			}
			if got := d.Untrusted(); len(got) != 1 || !strings.Contains(got[0], "bad.pem") || !strings.Contains(got[0], why) {
				t.Errorf("%s beside %s: the warnings are %q", why, name, got)
			}
			if got := d.Expiring(today()); len(got) != 1 || !strings.Contains(got[0], "good.pem") {
				t.Errorf("%s beside %s hides that the good one expires: %q", why, name, got)
			}
		}
	}
}
