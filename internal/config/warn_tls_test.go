package config

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// selfSigned returns a certificate for the year 2000 with its key. Like those of openssl req -x509, it is
// marked as a CA.
func selfSigned(t *testing.T, names ...string) string {
	public, key, _ := ed25519.GenerateKey(nil)
	begin := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	c := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: names, NotBefore: begin, NotAfter: begin.AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, c, c, public, key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func TestASecondDomainInCertFileIsAWarning(t *testing.T) {
	for second, want := range map[string]bool{selfSigned(t, "b.test"): true, selfSigned(t): false, "": false} {
		file := write(t, selfSigned(t, "a.test")+second)
		got := fmt.Sprint(mustParse(t, onlyKeyLimit, fmt.Sprintf("tls: {cert_file: %s, key_file: %[1]s}", file)).Warnings())
		if strings.Contains(got, "listeners[0].tls") != want || strings.Contains(got, `also has a certificate for "b.test"`) != want {
			t.Errorf("got %s, want a warning: %t", got, want)
		}
	}
}

func TestTheCheckNamesBadAndExpiringFilesInADirectory(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a.pem": selfSigned(t, "a.test") + selfSigned(t, "b.test"), "c.pem": selfSigned(t, "c.test")[:99]} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := mustParse(t, onlyKeyLimit, "tls: {dir: "+dir+", min_version: '1.3'}")
	if g, _ := c.Listeners[0].Gate(); g.TLS.Dir != dir || strings.Contains(fmt.Sprint(c.Warnings()), "tls") {
		t.Errorf("got the settings %+v and the warnings %q", g.TLS, c.Warnings())
	}
	all := []string{`a.pem: the file also has a certificate for "b.test"`, "c.pem: the file is incomplete", "a.pem: the certificate for a.test expires on 2001-01-01"}
	for month, want := range map[time.Month][]string{time.September: all[:2], time.December: all} {
		got := c.CertificateWarnings(time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC))
		if len(got) != len(want) || !every(want, func(text string) bool { return strings.Contains(fmt.Sprint(got), text) }) {
			t.Errorf("in %v: got %q, want %q", month, got, want)
		}
	}
}
