package tlsfiles_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
	"github.com/subak-io/subak/internal/base/tier"
)

// directory is a tls.dir under construction.
type directory struct {
	t    testing.TB
	path string
	ca   *authority
}

func newDirectory(t testing.TB) *directory { return &directory{t, t.TempDir(), newAuthority(t, "ca")} }

func (d *directory) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// spec describes a certificate. Its label becomes its common name, by which tests recognize it.
type spec struct {
	label, names string
	from, until  int           // years; 0 means 1990 and 2100
	key          crypto.Signer // nil means a new ECDSA key
}

func year(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }

func (d *directory) authority() string { return string(pemOf("CERTIFICATE", d.ca.cert.Raw)) }

func (d *directory) issue(s spec) (chain, key string) {
	var err error
	if s.key == nil {
		s.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		d.must(err)
	}
	if s.until == 0 {
		s.from, s.until = 1990, 2100
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: s.label}, DNSNames: strings.Fields(s.names), NotBefore: year(s.from), NotAfter: year(s.until),
	}, d.ca.cert, s.key.Public(), d.ca.key)
	d.must(err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(s.key)
	d.must(err)
	return string(pemOf("CERTIFICATE", der)) + d.authority(), string(pemOf("PRIVATE KEY", keyDER))
}

func (d *directory) file(name string) string {
	name = filepath.Join(d.path, name)
	d.must(os.MkdirAll(filepath.Dir(name), 0o700))
	return name
}

func (d *directory) write(name, text string) string { return write(d.t, d.file(name), []byte(text)) }

func (d *directory) link(name, target string) {
	d.must(os.Symlink(target, d.file(name+"~")))
	d.must(os.Rename(d.file(name+"~"), d.file(name)))
}

// combined saves a certificate with its key in one file.
func (d *directory) combined(s spec) string {
	chain, key := d.issue(s)
	return d.write(s.label+".pem", chain+key)
}

func (d *directory) certbot(version int, s spec) {
	chain, key := d.issue(s)
	for part, text := range map[string]string{"fullchain": chain, "privkey": key, "chain": d.authority(), "cert": strings.TrimSuffix(chain, d.authority())} {
		archived := fmt.Sprintf("archive/%s/%s%d.pem", s.names, part, version)
		d.write(archived, text)
		d.link("live/"+s.names+"/"+part+".pem", "../../"+archived)
	}
	d.write("live/"+s.names+"/README", "text")
}

// secret saves a version of a Kubernetes Secret. All versions have the same modification time.
func (d *directory) secret(version string, s spec) {
	chain, key := d.issue(s)
	for name, text := range map[string]string{"tls.crt": chain, "tls.key": key, "ca.crt": d.authority()} {
		d.must(os.Chtimes(d.write("secret/"+version+"/"+name, text), year(1999), year(1999)))
		d.link("secret/"+name, "..data/"+name)
	}
	d.link("secret/..data", version)
}

func (d *directory) open() *tlsfiles.Files {
	d.t.Helper()
	f, err := tlsfiles.Open(tlsfiles.Config{Dir: d.path})
	d.must(err)
	return f
}

// handshake returns the chain that a client gets.
func handshake(server, client *tls.Config) ([]*x509.Certificate, error) {
	a, b := net.Pipe()
	defer a.Close()
	go func() {
		defer b.Close()
		if s := tls.Server(b, server); s.Handshake() == nil {
			_, _ = io.WriteString(s, "x")
		}
	}()
	c := tls.Client(a, client)
	_, err := io.ReadFull(c, make([]byte, 1))
	return c.ConnectionState().PeerCertificates, err
}

// want checks the labels of the certificates, or the errors, that clients get for some names.
func (d *directory) want(f *tlsfiles.Files, labels map[string]string) {
	d.t.Helper()
	for name, want := range labels {
		chain, err := handshake(f.TLS(), &tls.Config{ServerName: name, InsecureSkipVerify: true})
		got := fmt.Sprint(err)
		if err == nil {
			got = chain[0].Subject.CommonName
			if len(chain) != 2 {
				got += " without its chain"
			}
		}
		if got != want {
			d.t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

const unknownName = "remote error: tls: unrecognized name"

func (d *directory) wantReload(f *tlsfiles.Files, changed bool, problem string) {
	d.t.Helper()
	if got, err := f.Reload(); got != changed || !strings.Contains(fmt.Sprint(err), problem) || problem == "" && err != nil {
		d.t.Errorf("the reload returns %t and %v, want %t and %q", got, err, changed, problem)
	}
}

func TestADirectoryIsReadAsCommonToolsSaveIt(t *testing.T) {
	for tool, files := range map[string]map[string]string{
		"HAProxy":           {"a.pem": "chain key", "a.pem.ocsp": "text", "dhparam.pem": "dh"},
		"HAProxy key first": {"a.pem": "text key chain"},
		"HAProxy bundle":    {"a.pem.ecdsa": "chain key"},
		"HAProxy key apart": {"a.pem": "chain", "a.pem.key": "key"},
		"lego":              {"certificates/a.test.crt": "chain", "certificates/a.test.key": "key", "certificates/a.test.issuer.crt": "ca", "certificates/a.test.json": "text"},
		"acme.sh":           {"a.test_ecc/fullchain.cer": "chain", "a.test_ecc/a.test.cer": "leaf", "a.test_ecc/a.test.key": "key", "a.test_ecc/ca.cer": "ca", "ca/x/directory/account.key": "key"},
		"Caddy":             {"certificates/issuer/a.test/a.test.crt": "chain", "certificates/issuer/a.test/a.test.key": "key"},
		"mkcert":            {"a.test.pem": "chain", "a.test-key.pem": "key", ".a.test.pem": "text", "a.test.pem.bak": "text"},
	} {
		t.Run(tool, func(t *testing.T) {
			d := newDirectory(t)
			chain, key := d.issue(spec{label: "a", names: "a.test"})
			parts := strings.NewReplacer(" ", "", "chain", chain, "key", key, "ca", d.authority(), "leaf", strings.TrimSuffix(chain, d.authority()),
				"text", "Bag Attributes\n", "dh", string(pemOf("DH PARAMETERS", []byte{1})))
			for name, content := range files {
				d.write(name, parts.Replace(content))
			}
			f := d.open()
			d.want(f, map[string]string{"a.test": "a"})
			d.wantReload(f, false, "")
		})
	}
}

func TestFilesInADirectoryAreReadHoweverTheyWereSaved(t *testing.T) {
	d := newDirectory(t)
	chain, key := d.issue(spec{label: "a", names: "a.test"})
	for _, text := range textfiletest.Saved(chain + key) {
		d.write("a.pem", text)
		d.want(d.open(), map[string]string{"a.test": "a"})
	}
}

func TestRenewalsThroughSymbolicLinksAreLoaded(t *testing.T) {
	certbot, kube := newDirectory(t), newDirectory(t)
	certbot.certbot(1, spec{label: "v1", names: "a.test", from: 1990, until: 2200})
	kube.secret("..1", spec{label: "v1", names: "a.test", from: 1990, until: 2200})
	all := map[*directory]*tlsfiles.Files{certbot: certbot.open(), kube: kube.open()}
	certbot.certbot(2, spec{label: "v2", names: "a.test"})
	kube.secret("..2", spec{label: "v2", names: "a.test"})
	for d, f := range all {
		d.want(f, map[string]string{"a.test": "v1"})
		d.wantReload(f, true, "")
		d.want(f, map[string]string{"a.test": "v2"})
	}
}

func TestTheBestCertificateForANameIsChosen(t *testing.T) {
	d := newDirectory(t)
	for _, s := range []spec{
		{label: "wildcard", names: "*.a.test", from: 1990, until: 2110},
		{label: "exact", names: "www.a.test B.test"},
		{label: "older", names: "b.test", from: 1990, until: 2090},
		{label: "future", names: "b.test", from: 2150, until: 2200},
		{label: "replaced", names: "old.a.test b.test", from: 1990, until: 1991},
		{label: "lapsed", names: "c.test", from: 1990, until: 1995},
		{label: "common.test"},
	} {
		d.combined(s)
	}
	f := d.open()
	d.want(f, map[string]string{
		"www.a.test": "exact", "WWW.A.test": "exact", "x.a.test": "wildcard", "old.a.test": "wildcard", "b.test": "exact", "c.test": "lapsed", "common.test": "common.test",
		"a.test": unknownName, "x.y.a.test": unknownName, "": unknownName,
	})
	if got := f.Expires(); !got.Equal(year(1995)) {
		t.Errorf("the first name expires at %v", got)
	}
	fallback := newDirectory(t).combined(spec{label: "fallback", names: "other.test"})
	f, err := tlsfiles.Open(tlsfiles.Config{Dir: d.path, CertFile: fallback, KeyFile: fallback})
	d.must(err)
	d.want(f, map[string]string{"x.a.test": "wildcard", "a.test": "fallback", "": "fallback"})
}

func TestOnlyClientsWithoutECDSAGetRSA(t *testing.T) {
	d := newDirectory(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	d.must(err)
	d.combined(spec{label: "rsa", names: "a.test", key: key, from: 1990, until: 2200})
	d.combined(spec{label: "ecdsa", names: "a.test"})
	f := d.open()
	d.want(f, map[string]string{"a.test": "ecdsa"})
	chain, err := handshake(f.TLS(), &tls.Config{
		ServerName: "a.test", InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
	})
	if err != nil || chain[0].Subject.CommonName != "rsa" {
		t.Errorf("a client with only RSA gets another certificate, or the error %v", err)
	}
}

func TestADirectoryAlsoRequiresClientCertificates(t *testing.T) {
	d := newDirectory(t)
	d.combined(spec{label: "a", names: "a.test"})
	f, err := tlsfiles.Open(tlsfiles.Config{Dir: d.path, ClientCAFile: d.write("ca.pem", d.authority())})
	d.must(err)
	d.want(f, map[string]string{"a.test": "remote error: tls: certificate required"})
}

func TestABadFileIsNamedAndKeepsItsCertificate(t *testing.T) {
	d := newDirectory(t)
	chain, key := d.issue(spec{label: "v1", names: "a.test"})
	next, nextKey := d.issue(spec{label: "v2", names: "a.test"})
	d.write("a.crt", chain)
	d.write("a.key", key)
	f := d.open()
	for i, c := range []struct{ chain, key, problem string }{
		{"", key, "the file is incomplete"},
		{next[:len(next)-100], nextKey, "the file is incomplete"},
		{strings.TrimSuffix(next, d.authority()) + "---", nextKey, "the file is incomplete"},
		{next, key, "tls: private key does not match"},
		{next, "", "its private key is missing"},
		{next, strings.ReplaceAll(nextKey, "PRIVATE", "ENCRYPTED PRIVATE"), "its private key is encrypted"},
		{nextKey, nextKey, "the file has no server certificate"},
	} {
		d.write("a.crt", c.chain)
		d.write("a.key", c.key)
		other := fmt.Sprint("other", i)
		d.combined(spec{label: other, names: other + ".test"})
		d.wantReload(f, true, "a.crt: "+c.problem)
		d.want(f, map[string]string{"a.test": "v1", other + ".test": other})
	}
	d.write("a.crt", next)
	d.wantReload(f, true, "")
	d.want(f, map[string]string{"a.test": "v2"})
}

func TestOnlyAFileThatStaysAwayLosesItsCertificate(t *testing.T) {
	d := newDirectory(t)
	file := d.combined(spec{label: "a", names: "a.test"})
	f := d.open()
	d.must(os.Rename(d.path, d.path+".away"))
	for range 3 {
		d.wantReload(f, false, "no such file")
	}
	d.must(os.Rename(d.path+".away", d.path))
	d.must(os.Remove(file))
	d.wantReload(f, false, "")
	d.want(f, map[string]string{"a.test": "a"})
	d.wantReload(f, true, "")
	d.want(f, map[string]string{"a.test": unknownName})
	d.write("b.pem", "text")
	if _, err := tlsfiles.Open(tlsfiles.Config{Dir: d.path}); !strings.Contains(fmt.Sprint(err), "has no usable certificate\n"+d.file("b.pem")) {
		t.Errorf("a directory without certificates gives %v", err)
	}
}

func TestAFileWithUnchangedMetadataIsNotRead(t *testing.T) {
	d := newDirectory(t)
	file := d.combined(spec{label: "a", names: "a.test"})
	d.must(os.Chtimes(file, year(1999), year(1999)))
	f := d.open()
	text, err := os.ReadFile(file)
	d.must(err)
	d.must(os.Chtimes(write(t, file, bytes.Repeat([]byte("x"), len(text))), year(1999), year(1999)))
	d.wantReload(f, false, "")
	d.must(os.Chtimes(file, year(1998), year(1998)))
	d.wantReload(f, false, "is not in PEM format")
}

func TestWatchLoadsNewDomainsAndLogsEachProblemOnce(t *testing.T) {
	d := newDirectory(t)
	d.combined(spec{label: "lapsed", names: "a.test", from: 1990, until: 1995})
	d.write("broken.pem", "text")
	f := d.open()
	var log bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go f.Watch(ctx, slog.New(slog.NewTextHandler(&log, nil)))
		d.combined(spec{label: "b", names: "b.test"})
		time.Sleep(3 * tlsfiles.Poll)
		synctest.Wait()
	})
	d.want(f, map[string]string{"b.test": "b"})
	for _, want := range []string{"broken.pem: the file is incomplete", "lapsed.pem: the certificate for a.test expired on 1995-01-01", "certificates=2"} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("want %q once in:\n%s", want, &log)
		}
	}
}

func TestEachOfThousandsOfDomainsGetsItsCertificate(t *testing.T) {
	d, domains := newDirectory(t), 5000
	if !tier.Full() {
		domains = 50
	}
	for i := range domains {
		d.combined(spec{label: fmt.Sprint(i), names: fmt.Sprintf("d%d.test *.d%[1]d.test", i)})
	}
	server, roots := d.open().TLS(), x509.NewCertPool()
	roots.AddCert(d.ca.cert)
	for i := range domains {
		name := fmt.Sprintf("%sd%d.test", [...]string{"", "www."}[i%2], i)
		if _, err := handshake(server, &tls.Config{ServerName: name, RootCAs: roots, CurvePreferences: []tls.CurveID{tls.X25519}}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

// The time per operation is that of one poll in which nothing has changed.
func BenchmarkADirectoryOf5000Domains(b *testing.B) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		b.Fatal(err)
	}
	for _, layout := range []string{"combined-ecdsa", "combined-rsa", "certbot-ecdsa"} {
		b.Run(layout, func(b *testing.B) {
			d := newDirectory(b)
			for i := range 5000 {
				s := spec{label: fmt.Sprint(i), names: fmt.Sprintf("d%d.test", i)}
				if strings.HasSuffix(layout, "rsa") {
					s.key = key
				}
				if strings.HasPrefix(layout, "certbot") {
					d.certbot(1, s)
				} else {
					d.combined(s)
				}
			}
			d.age()
			before, began := heapMiB(), time.Now()
			f := d.open()
			took, size := time.Since(began), heapMiB()-before
			for b.Loop() {
				d.wantReload(f, false, "")
			}
			b.ReportMetric(took.Seconds(), "s/load")
			b.ReportMetric(size, "MiB")
		})
	}
}

// age makes all files old, because those that were just written are read again.
func (d *directory) age() {
	flat, _ := filepath.Glob(filepath.Join(d.path, "*.pem"))
	archived, _ := filepath.Glob(filepath.Join(d.path, "archive/*/*.pem"))
	for _, file := range slices.Concat(flat, archived) {
		d.must(os.Chtimes(file, year(1999), year(1999)))
	}
}

func heapMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}
