package doctor

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
)

// Problems that would keep a frontend from listening are reported before the node starts.
func TestFrontendsThatCannotStartAreReported(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dir := t.TempDir()
	garbage := filepath.Join(dir, "cert.pem")
	if err := os.WriteFile(garbage, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := parsed(t, fmt.Sprintf("listen: 127.0.0.63:0, seeds: %q, keys: [%q], profile: local", peers(t)[:1], testKey), nobody, dir)
	for _, listen := range []string{taken.Addr().String(), "unix:" + filepath.Join(dir, "missing", "envoy.sock"), "unix:" + filepath.Join(dir, "envoy.sock")} {
		var e config.Envoy
		if err := e.Listen.UnmarshalText([]byte(listen)); err != nil {
			t.Fatal(err)
		}
		cfg.Envoy = append(cfg.Envoy, e)
	}
	cfg.Envoy[2].RateLimit = &config.RateLimit{Dir: t.TempDir(), HTTP: &cfg.Envoy[0].Listen}
	cfg.Listeners[0].TLS.CertFile, cfg.Listeners[0].TLS.KeyFile = garbage, garbage
	checks := Examine(t.Context(), cfg, Options{})
	says(t, checks, "door", "listeners[0].listen", "is free")
	says(t, checks, "door", "envoy[0].listen", "address already in use", "another port")
	says(t, checks, "door", "envoy[1].listen", "no such file", "make the directory")
	says(t, checks, "door", "envoy[2].listen", "envoy.sock is free")
	says(t, checks, "door", "envoy[2].ratelimit.http", "address already in use", "another port")
	says(t, checks, "tls", "listeners[0].tls", garbage, "chain")
	if _, err := os.Stat(filepath.Join(dir, "envoy.sock")); err == nil {
		t.Error("the socket that was tried was left behind")
	}
}

func TestABurstIsAdvisedForCallersThatCannotWait(t *testing.T) {
	const envoy = `envoy: [{name: e, listen: "127.0.0.1:0", default: {budget: api}, quota: {enabled: true, ttl: 1s}}]`
	const listener = `listeners: [{name: web, listen: "127.0.0.1:0", budget: api, %s: {enabled: true}}]`
	for name, tc := range map[string]struct {
		budget, frontend string
		want             []string
	}{
		"quotas":         {"limit: 100/s", fmt.Sprintf(listener, "quota"), nil},
		"Envoy's quotas": {"limit: 100/s", envoy, []string{"Envoys with quotas", "burst: 3s"}},
		"a Go program":   {"limit: 100/s", "", []string{"Allow", "burst: 3s"}},
		"checks":         {"limit: 100/s", fmt.Sprintf(listener, "check"), nil},
		"enough":         {"limit: 100/s, burst: 3s", "", nil},
		"bytes":          {"limit: 100B/s", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, err := config.Parse("test.yaml", fmt.Appendf(nil, `
cluster: {name: test}
node: {name: a}
gossip: {seeds: ["127.0.0.1:1"], keys: [%q]}
nodes: [{name: a}, {name: b, weight: 3}]
budgets: [{name: api, %s}]
%s`, testKey, tc.budget, tc.frontend))
			if err != nil {
				t.Fatal(err)
			}
			x := &examination{cfg: cfg}
			x.adviseBursts()
			says(t, x.checks, "burst", tc.want...)
			for _, c := range x.checks {
				if c.Verdict != OK || tc.want == nil {
					t.Errorf("unexpected finding %+v", c)
				}
			}
		})
	}
}

func TestACertificateThatBrowsersRejectIsAWarning(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	leaf := &x509.Certificate{DNSNames: []string{"a.test"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, leaf, &x509.Certificate{Subject: pkix.Name{CommonName: "Absent"}}, public, key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	file := filepath.Join(t.TempDir(), "a.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := parsed(t, fmt.Sprintf("listen: 127.0.0.63:0, seeds: %q, keys: [%q], profile: local", peers(t)[:1], testKey), nobody, t.TempDir())
	files := &cfg.Listeners[0].TLS
	files.CertFile = file
	files.KeyFile = file
	files.Dir = filepath.Dir(file)
	checks := Examine(t.Context(), cfg, Options{})
	says(t, checks, "tls", "tls.cert_file", "browsers will reject", "no chain", "CN=Absent")
	says(t, checks, "tls", "tls.dir", "a.test", "no chain", "append the issuer's chain")
}
