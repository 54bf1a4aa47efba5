package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/base/certdir"
)

// tlsSection is a frontend's TLS settings, with their path in the file.
type tlsSection struct {
	TLS
	path string
}

// tlsSections lists the frontends that use TLS.
func (c *Config) tlsSections() (all []tlsSection) {
	add := func(t TLS, path string) {
		if t.Files() != nil {
			all = append(all, tlsSection{t, path})
		}
	}
	for i := range c.Listeners {
		add(c.Listeners[i].TLS, fmt.Sprintf("listeners[%d].tls", i))
	}
	for i := range c.Envoy {
		add(c.Envoy[i].TLS, fmt.Sprintf("envoy[%d].tls", i))
	}
	if c.LimitAPI != nil {
		add(c.LimitAPI.TLS, "limit_api.tls")
	}
	return all
}

func (t tlsSection) certFileWarnings() []string {
	t.Dir = "" // see CertificateWarnings
	files, err := tlsfiles.Open(*t.Files())
	if err != nil {
		return []string{fmt.Sprintf("%s cannot be used: %s", t.path, strings.ReplaceAll(err.Error(), "\n", "; "))}
	}
	served, _ := files.TLS().GetCertificate(&tls.ClientHelloInfo{}) // it returns no errors
	if err := certdir.CheckChain(served); err != nil {
		return []string{fmt.Sprintf("%s.cert_file: %s: %v", t.path, t.CertFile, err)}
	}
	return nil
}

// CertificateWarnings names the unusable and the expiring files in each tls.dir. They are not among
// Warnings, because thousands of certificates would slow down every command that reads the configuration.
func (c *Config) CertificateWarnings(now time.Time) (warnings []string) {
	for _, t := range c.tlsSections() {
		if t.Dir == "" {
			continue
		}
		var lines []string
		if dir, err := certdir.Open(t.Dir, now); err == nil {
			lines = firstFiles(append(dir.Problems(), dir.Expiring(now)...))
			if dir.Len() == 0 {
				lines = append(lines, t.Dir+" has no usable certificate; without cert_file, a node needs one to start")
			}
		} else if !errors.Is(err, fs.ErrNotExist) { // Warnings reports a missing directory
			lines = []string{err.Error()}
		}
		for _, line := range lines {
			warnings = append(warnings, t.path+".dir: "+line)
		}
	}
	return warnings
}

// TrustWarnings names the certificates of listeners that do not verify with this machine's authorities.
// The other frontends serve no browsers, and usually have a private authority.
func (c *Config) TrustWarnings(now time.Time) (warnings []string) {
	for i := range c.Listeners {
		t := &c.Listeners[i].TLS
		if pair, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile); err == nil && pair.Leaf != nil {
			if err := certdir.Verify(&pair, now); err != nil {
				warnings = append(warnings, fmt.Sprintf("listeners[%d].tls.cert_file: %s: browsers will reject the certificate: %v", i, t.CertFile, err))
			}
		}
		if dir, err := certdir.Open(t.Dir, now); err == nil {
			for _, line := range firstFiles(dir.Untrusted()) {
				warnings = append(warnings, fmt.Sprintf("listeners[%d].tls.dir: %s", i, line))
			}
		}
	}
	return warnings
}

func firstFiles(lines []string) []string {
	const maxNamed = 20
	if len(lines) > maxNamed {
		return append(lines[:maxNamed], fmt.Sprintf("%d more files need attention", len(lines)-maxNamed))
	}
	return lines
}
