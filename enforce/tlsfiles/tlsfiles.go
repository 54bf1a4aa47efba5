// Package tlsfiles loads a TLS server's certificate, key and client CAs from files, and reloads
// them when the files change.
//
// Its API may change at any time.
//
// A renewal rarely replaces all files at once, so they may not match for a moment. An invalid set
// is counted and tried again at the next poll, while the previous one stays in use. Handshakes read
// one pointer; a new set applies to handshakes that begin later. Sessions do not survive a reload,
// so that a client whose CA was removed cannot get in by resuming one.
//
// Files are compared by content, not by modification time: some tools preserve times, and others
// touch files that they do not change. Those in Config.Dir are too many for that, and are read only
// if their size, time or inode has changed. Everything is safe for concurrent use; nothing starts a
// goroutine.
package tlsfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/certdir"
	"github.com/subak-io/subak/internal/base/textfile"
)

// Poll is how often Watch looks at the files.
const Poll = 10 * time.Second

// fileMax bounds what is read of a file, in bytes: a bundle of client
// authorities is under 1 MB.
const fileMax = 8 << 20

// Config names the files, all PEM.
type Config struct {
	// CertFile is the server's certificate and its chain, leaf first. Required without Dir.
	CertFile string
	// KeyFile is the certificate's private key. Required with CertFile.
	KeyFile string
	// ClientCAFile, if set, requires every client to present a certificate signed by one of
	// the CAs in it.
	ClientCAFile string
	// ClientName, if set, is a name that the certificate of every client must be valid for. It
	// needs ClientCAFile.
	ClientName string
	// MinVersion is the oldest protocol version accepted, tls.VersionTLS12 or tls.VersionTLS13; 0
	// means 1.2.
	MinVersion uint16
	// Dir, if set, is a directory of certificates with their keys, from which one is chosen by the
	// client's server name (SNI); see docs/reference/connections.md. CertFile then serves all other names.
	// Without CertFile, their handshakes fail.
	Dir string
}

// Validate returns every error that can be detected without reading a file.
func (c Config) Validate() error {
	var errs []error
	onlyDir := c.Dir != "" && c.CertFile == "" && c.KeyFile == ""
	if c.CertFile == "" && !onlyDir {
		errs = append(errs, errors.New("cert_file: missing"))
	}
	if c.KeyFile == "" && !onlyDir {
		errs = append(errs, errors.New("key_file: missing"))
	}
	if c.ClientName != "" && c.ClientCAFile == "" {
		errs = append(errs, errors.New("client_ca_file: missing, so anybody could make a certificate for the client's name"))
	}
	if v := c.MinVersion; v != 0 && v != tls.VersionTLS12 && v != tls.VersionTLS13 {
		errs = append(errs, fmt.Errorf("min_version: %#x: want TLS 1.2 or 1.3", v))
	}
	return errors.Join(errs...)
}

// Files is the TLS configuration last loaded from a set of files.
type Files struct {
	cfg     Config
	protos  []string
	current atomic.Pointer[tls.Config]
	dir     *certdir.Dir // nil without Config.Dir

	loading  sync.Mutex
	sum      [sha256.Size]byte // hash of the files in use; guarded by loading
	bad      [sha256.Size]byte // hash of the files last rejected; guarded by loading
	reloads  atomic.Int64
	failures atomic.Int64
}

// Open reads the files. protos are offered by ALPN in this order, such as "h2",
// "http/1.1".
func Open(cfg Config, protos ...string) (*Files, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	f := &Files{cfg: cfg, protos: protos}
	if err := f.openDir(); err != nil {
		return nil, err
	}
	set, sum, err := f.load()
	if err != nil {
		return nil, err
	}
	f.current.Store(set)
	f.sum = sum
	return f, nil
}

// TLS returns a server configuration that always uses the most recently loaded files.
func (f *Files) TLS() *tls.Config {
	return &tls.Config{
		MinVersion: f.minVersion(), NextProtos: f.protos,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return f.current.Load(), nil },
		// Some servers require a certificate here, even though GetConfigForClient supplies one.
		GetCertificate: f.certificate,
	}
}

// certificate returns the certificate for a handshake. If there is none, it returns no error either,
// because package tls then sends the alert unrecognized_name.
func (f *Files) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if f.dir != nil {
		if c := f.dir.Choose(hello, time.Now()); c != nil {
			return c, nil
		}
	}
	if own := f.current.Load().Certificates; len(own) > 0 {
		return &own[0], nil
	}
	return nil, nil
}

// Reload reads the files and reports whether they changed. After an error the previous set
// stays in use. In Config.Dir, that holds for each certificate separately.
func (f *Files) Reload() (changed bool, err error) {
	changed, _, err = f.reload()
	dirChanged, dirErr := f.reloadDir()
	return changed || dirChanged, errors.Join(err, dirErr)
}

// reload is like Reload without Config.Dir, and also reports whether the error differs from the previous reload's, so
// that Watch logs each error only once.
func (f *Files) reload() (changed, newError bool, err error) {
	f.loading.Lock()
	defer f.loading.Unlock()
	set, sum, err := f.load()
	if err != nil {
		f.failures.Add(1)
		newError = sum != f.bad
		f.bad = sum
		return false, newError, err
	}
	f.bad = [sha256.Size]byte{}
	if sum == f.sum {
		return false, false, nil
	}
	f.current.Store(set)
	f.sum = sum
	f.reloads.Add(1)
	return true, false, nil
}

// Counts returns the numbers of successful and failed reloads.
func (f *Files) Counts() (reloads, failures int64) { return f.reloads.Load(), f.failures.Load() }

// Expires returns the expiry time of the current certificate. With Config.Dir, it returns the first
// time at which some name has no valid certificate left, or the Unix epoch if there are none.
func (f *Files) Expires() time.Time {
	var ends []time.Time
	if own := f.current.Load().Certificates; len(own) > 0 {
		ends = append(ends, own[0].Leaf.NotAfter)
	}
	if f.dir != nil {
		if end, ok := f.dir.Expires(); ok {
			ends = append(ends, end)
		}
	}
	if len(ends) == 0 {
		return time.Unix(0, 0)
	}
	return slices.MinFunc(ends, time.Time.Compare)
}

// Watch reloads the files every Poll until ctx ends. It logs each error once.
func (f *Files) Watch(ctx context.Context, log *slog.Logger) {
	t := time.NewTicker(Poll)
	defer t.Stop()
	logged := f.logDir(log, nil)
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			changed, newError, err := f.reload()
			switch {
			case err != nil && newError:
				log.Error("new TLS files are not usable; the previous ones stay in use", "cert_file", f.cfg.CertFile, "err", err)
			case changed:
				log.Info("TLS files reloaded", "cert_file", f.cfg.CertFile, "expires", f.Expires())
			}
			if changed, _ := f.reloadDir(); changed { // logDir reports the errors
				log.Info("TLS directory reloaded", "dir", f.cfg.Dir, "certificates", f.dir.Len())
			}
			logged = f.logDir(log, logged)
		}
	}
}

// load returns the configuration and a hash of the files' contents.
func (f *Files) load() (set *tls.Config, sum [sha256.Size]byte, err error) {
	var parts [3][]byte
	names := [3]string{f.cfg.CertFile, f.cfg.KeyFile, f.cfg.ClientCAFile}
	for i, name := range names {
		if name == "" {
			continue
		}
		if parts[i], err = textfile.ReadFile(name, fileMax); err != nil {
			return nil, sha256.Sum256([]byte(err.Error())), err
		}
	}
	sum = sha256.Sum256(bytes.Join(parts[:], []byte{0}))
	set = &tls.Config{MinVersion: f.minVersion(), NextProtos: f.protos}
	if f.dir != nil {
		set.GetCertificate = f.certificate
	}
	if names[0] != "" {
		cert, err := tls.X509KeyPair(parts[0], parts[1])
		if err != nil {
			return nil, sum, fmt.Errorf("certificate %s with key %s: %w", names[0], names[1], err)
		}
		set.Certificates = []tls.Certificate{cert}
	}
	if names[2] != "" {
		set.ClientCAs = x509.NewCertPool()
		set.ClientAuth = tls.RequireAndVerifyClientCert
		if !set.ClientCAs.AppendCertsFromPEM(parts[2]) {
			return nil, sum, fmt.Errorf("client authorities %s: no certificate in it", names[2])
		}
	}
	if name := f.cfg.ClientName; name != "" {
		set.VerifyConnection = func(c tls.ConnectionState) error { return c.PeerCertificates[0].VerifyHostname(name) }
	}
	return set, sum, nil
}

func (f *Files) minVersion() uint16 {
	if f.cfg.MinVersion == 0 {
		return tls.VersionTLS12
	}
	return f.cfg.MinVersion
}
