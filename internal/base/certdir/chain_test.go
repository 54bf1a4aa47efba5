package certdir_test

import (
	"crypto/rand"
	"crypto/x509"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/certdir"
)

// signedBy returns another certificate for the same name and key, which expires in some days.
func (c *issued) signedBy(issuer *issued, days int) *issued {
	template := *c.Certificate
	template.NotAfter = today().AddDate(0, 0, days)
	der, _ := x509.CreateCertificate(rand.Reader, &template, issuer.Certificate, c.PublicKey, issuer.key)
	signed, _ := x509.ParseCertificate(der)
	return &issued{signed, c.key}
}

func bundle(all ...*issued) string {
	var text strings.Builder
	for _, c := range all {
		text.WriteString(c.text())
	}
	return text.String()
}

func wantChain(t *testing.T, d *certdir.Dir, want ...*issued) {
	t.Helper()
	chain := servedBy(d).Certificate[1:]
	if slices.EqualFunc(chain, want, func(der []byte, c *issued) bool { return slices.Equal(der, c.Raw) }) {
		return
	}
	var got []string
	for _, der := range chain {
		c, _ := x509.ParseCertificate(der)
		got = append(got, c.Subject.CommonName+" by "+c.Issuer.CommonName)
	}
	t.Errorf("the chain is %q, want another of %d certificates", got, len(want))
}

func TestEveryLayoutServesTheWholeChainWhateverThisMachineTrusts(t *testing.T) {
	for trusted, roots := range map[string][2]*issued{
		"the new root": {trustedRoot(), issue(nil, "Old", 999)},
		"the old root": {issue(nil, "New", 999), trustedRoot()},
		"neither":      {issue(nil, "New", 999), issue(nil, "Old", 999)},
	} {
		root, old := roots[0], roots[1]
		cross, ca := root.signedBy(old, 500), issue(root, "Issuer", 800)
		leaf := issue(ca, "a.shop.test", 60)
		cert, key, chain := leaf.text(), leaf.keyText(), bundle(ca, cross)
		for layout, files := range map[string]map[string]string{
			"a bundle beside the key": {"a.crt": cert, "a.key": key, "a.ca-bundle": chain},
			"roots first, with CRLF":  {"a.crt": cert, "a.key": key, "a.ca-bundle": strings.ReplaceAll(bundle(old, cross, root, ca), "\n", "\r\n")},
			"a bundle named .pem":     {"a.crt": cert, "a.key": key, "a.pem": chain},
			"a file for each issuer":  {"a.crt": cert, "a.key": key, "CA.crt": ca.text(), "Cross.crt": cross.text(), "Root.crt": old.text()},
			"with and without chain":  {"a.crt": cert, "a.key": key, "a.pem": cert + chain},
			"ZeroSSL":                 {"a/certificate.crt": cert, "a/private.key": key, "a/ca_bundle.crt": chain},
			"HAProxy":                 {"a.pem": cert, "a.pem.key": key, "a.pem.issuer": chain},
			"lego":                    {"a.crt": cert + chain, "a.key": key, "a.issuer.crt": chain},
			"certbot":                 {"a/fullchain.pem": cert + ca.text(), "a/cert.pem": cert, "a/chain.pem": ca.text(), "a/privkey.pem": key, "cross.pem": cross.text()},
			"acme.sh":                 {"a_ecc/fullchain.cer": cert + chain, "a_ecc/a.cer": cert, "a_ecc/ca.cer": chain, "a_ecc/a.key": key},
			"a Kubernetes Secret":     {"a/tls.crt": cert + ca.text(), "a/tls.key": key, "a/ca.crt": bundle(cross, old)},
		} {
			t.Run(layout+", trusting "+trusted, func(t *testing.T) {
				wantChain(t, open(t, save(t, t.TempDir(), files)), ca, cross)
			})
		}
	}
}

func TestWhichIssuersCompleteAChain(t *testing.T) {
	root, old := trustedRoot(), issue(nil, "Old", 999)
	ca, cross := issue(root, "Issuer", 800), root.signedBy(old, 500)
	second := root.signedBy(issue(nil, "Other", 999), 400)
	leaf := issue(ca, "a.shop.test", 60).withKey()
	for name, test := range map[string]struct{ own, beside, want []*issued }{
		"an expired cross-signature": {nil, []*issued{ca, root.signedBy(old, -1)}, []*issued{ca}},
		"a renewed cross-signature":  {nil, []*issued{ca, root.signedBy(old, 5), cross}, []*issued{ca, cross}},
		"two old roots":              {nil, []*issued{second, cross, ca}, []*issued{ca, cross, second}},
		"roots that sign each other": {nil, []*issued{ca, cross, old.signedBy(root, 500)}, []*issued{ca, cross}},
		"its own chain is reversed":  {[]*issued{cross, ca}, []*issued{ca, cross}, []*issued{cross, ca}},
		"its own chain has the root": {[]*issued{ca, root}, []*issued{cross}, []*issued{ca, root, cross}},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{"a.pem": leaf + bundle(test.own...), "ca.pem": bundle(test.beside...)}
			wantChain(t, open(t, save(t, t.TempDir(), files)), test.want...)
		})
	}
}

func TestAnAddedIssuerIsDroppedWhenItExpires(t *testing.T) {
	ca, cross := issue(trustedRoot(), "Issuer", 800), trustedRoot().signedBy(issue(nil, "Old", 999), 5)
	d := open(t, save(t, t.TempDir(), map[string]string{"a.pem": issue(ca, "a.shop.test", 60).withKey(), "ca.pem": bundle(ca, cross)}))
	wantChain(t, d, ca, cross)
	for _, want := range []bool{true, false} {
		if changed, err := d.Scan(today().AddDate(0, 0, 6)); changed != want || err != nil {
			t.Errorf("changed is %v, want %v; error %v", changed, want, err)
		}
	}
	wantChain(t, d, ca)
}

func TestAServerCertificateThatCannotBeServedIsNoBundle(t *testing.T) {
	marked, leaf := issue(nil, "a.shop.test", 60), issue(trustedRoot(), "a.shop.test", 60)
	marked.IsCA, marked.DNSNames = true, nil
	for name, text := range map[string]string{
		"marked as a CA, with another key": marked.signedBy(marked, 60).text(),
		"after its chain":                  bundle(trustedRoot(), leaf),
	} {
		d, err := certdir.Open(save(t, t.TempDir(), map[string]string{"a.crt": text, "a.key": leaf.keyText()}), today())
		if err != nil || len(d.Problems()) != 1 {
			t.Errorf("%s: error %v, problems %q", name, err, d.Problems())
		}
	}
}
