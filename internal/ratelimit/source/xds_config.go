package source

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/base/textfile"
)

const (
	defaultMaxBytes = 64 << 20
	defaultRetryMin = 500 * time.Millisecond
	defaultRetryMax = 10 * time.Second

	// pemMax bounds a file of certificates, in bytes.
	pemMax = 8 << 20
)

// XDS says which server to follow.
type XDS struct {
	// Address is HOST:PORT, dns:///HOST:PORT or unix:PATH.
	Address string
	// Node is the id by which the server picks a snapshot. Metadata goes with it.
	Node     string
	Metadata map[string]string
	// Headers are sent when a stream opens. They may hold secrets.
	Headers map[string]string

	// TLS turns on the four fields below. The files are read anew for each connection.
	TLS bool
	// CertFile and KeyFile are the client's certificate, if the server wants one.
	CertFile, KeyFile string
	// CAFile holds the authorities that may vouch for the server. The default is the system's.
	CAFile string
	// ServerName must be in the server's certificate. The default is the host of Address.
	ServerName string

	// Merge lets several resources have the same domain.
	Merge bool
	// MaxBytes bounds a snapshot; 0 means 64 MiB.
	MaxBytes int
	// The wait before a new connection doubles from RetryMin to RetryMax, and is cut by up to
	// half at random. 0 means 0.5 s and 10 s.
	RetryMin, RetryMax time.Duration
	// Log gets the news of the connection. It may be nil.
	Log *slog.Logger
}

// Validate returns every fault that shows without reading a file.
func (c XDS) Validate() error {
	var errs []error
	if network, address := c.target(); network == "tcp" {
		if _, port, err := net.SplitHostPort(address); err != nil || port == "" {
			errs = append(errs, fmt.Errorf("xDS server %q: want HOST:PORT", c.Address))
		}
	}
	if c.TLS && (c.CertFile == "") != (c.KeyFile == "") {
		errs = append(errs, errors.New("the certificate for the xDS server and its key go together; one is missing"))
	}
	if c.MaxBytes < 0 || c.RetryMin < 0 || c.RetryMax < 0 {
		errs = append(errs, errors.New("the size of an xDS snapshot and the waits between connections cannot be negative"))
	}
	return errors.Join(errs...)
}

func (c XDS) target() (network, address string) {
	if path, ok := strings.CutPrefix(c.Address, "unix:"); ok {
		return "unix", strings.TrimPrefix(path, "//")
	}
	return "tcp", strings.TrimPrefix(c.Address, "dns:///")
}

// credentials reads the files. A set that is half renewed fails one attempt only.
func (c XDS) credentials() (credentials.TransportCredentials, error) {
	if !c.TLS {
		return insecure.NewCredentials(), nil
	}
	var pem [3][]byte
	for i, name := range []string{c.CertFile, c.KeyFile, c.CAFile} {
		if name == "" {
			continue
		}
		var err error
		if pem[i], err = textfile.ReadFile(name, pemMax); err != nil {
			return nil, err
		}
	}
	set := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: c.ServerName}
	if c.CertFile != "" {
		cert, err := tls.X509KeyPair(pem[0], pem[1])
		if err != nil {
			return nil, fmt.Errorf("certificate %s with key %s: %w", c.CertFile, c.KeyFile, err)
		}
		set.Certificates = []tls.Certificate{cert}
	}
	if c.CAFile != "" {
		set.RootCAs = x509.NewCertPool()
		if !set.RootCAs.AppendCertsFromPEM(pem[2]) {
			return nil, fmt.Errorf("authorities %s: no certificate in it", c.CAFile)
		}
	}
	return credentials.NewTLS(set), nil
}
