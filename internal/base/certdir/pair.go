package certdir

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/textfile"
)

const (
	maxFileBytes = 1 << 20
	// timeResolution is the coarsest resolution of modification times. A file that was read this soon
	// after a change could change again without getting a new time.
	timeResolution = 2 * time.Second
)

// errOther marks a well-formed file without a server certificate, such as a CA's or dhparam.pem.
var errOther = errors.New("the file has no server certificate")

// certificate is an immutable certificate with its key.
type certificate struct {
	tls.Certificate
	file  string
	names []string // in normal form; at least one
	// untrusted is the result of Verify. It is set only in an index.
	untrusted error
}

// pair is the state of a certificate's file and its key's.
type pair struct {
	loaded  *certificate      // the last one that was usable, or nil
	problem error             // of the content that has the hash sum
	sum     [sha256.Size]byte // of the content last read
	infos   []fs.FileInfo     // of the files when they were last read; nil if they must be read again
	missing bool              // the last scan did not find the certificate's file

	authorities []authority // of a file without a server certificate
}

// refresh reads the files if their metadata has changed, and parses them if their content has.
func (p *pair) refresh(certFile, keyFile string, now time.Time) error {
	files := slices.Compact([]string{certFile, keyFile})
	infos, err := statAll(files)
	if err != nil {
		return err
	}
	if slices.EqualFunc(infos, p.infos, unchanged) {
		return p.problem
	}
	texts := make([][]byte, len(files))
	for i, file := range files {
		if texts[i], err = textfile.ReadFile(file, maxFileBytes); err != nil {
			return err
		}
	}
	p.infos = infos
	if slices.ContainsFunc(infos, func(i fs.FileInfo) bool { return now.Sub(i.ModTime()).Abs() < timeResolution }) {
		p.infos = nil
	}
	if sum := sha256.Sum256(bytes.Join(texts, []byte{0})); sum != p.sum {
		p.sum, p.problem = sum, p.load(certFile, texts[0], texts[len(texts)-1])
	}
	return p.problem
}

func statAll(files []string) (infos []fs.FileInfo, err error) {
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return nil, err
		}
		if !info.Mode().IsRegular() { // opening a named pipe would block
			return nil, fmt.Errorf("%s is not a regular file", file)
		}
		infos = append(infos, info)
	}
	return infos, nil
}

func unchanged(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// load replaces the pair's certificate if the text has a usable one, and returns what is wrong with it.
func (p *pair) load(file string, certText, keyText []byte) error {
	c, err := parse(certText, keyText)
	if errors.Is(err, errOther) && p.loaded == nil {
		p.authorities = authoritiesIn(certText)
		return nil
	} else if err != nil {
		return err
	}
	p.loaded = &certificate{Certificate: c, file: file, names: namesOf(c.Leaf)}
	return CheckChain(&c)
}

func parse(certText, keyText []byte) (c tls.Certificate, err error) {
	first, err := firstCertificate(certText)
	if err != nil {
		return c, err
	}
	if isBundle(first, certText, keyText) {
		return c, errOther
	}
	if !hasKey(keyText) {
		return c, errors.New("its private key is missing; put it into this file, or beside it with the extension .key")
	}
	if bytes.Contains(keyText, []byte("ENCRYPTED")) {
		return c, errors.New("its private key is encrypted; save it without a password")
	}
	if c, err = tls.X509KeyPair(certText, keyText); err != nil {
		return c, err
	}
	if c.Leaf == nil { // GODEBUG can make X509KeyPair omit it
		c.Leaf, err = x509.ParseCertificate(first)
	}
	if err == nil && len(namesOf(c.Leaf)) == 0 {
		err = errors.New("the certificate names no domain; only cert_file can serve it")
	}
	return c, err
}

func hasKey(text []byte) bool { return bytes.Contains(text, []byte("PRIVATE KEY-----")) }

// isBundle reports whether a file has only certificates of authorities. A key under the same name may be
// another file's, as with shop.crt, shop.key and shop.ca-bundle.
func isBundle(first, certText, keyText []byte) bool {
	c, err := x509.ParseCertificate(first)
	switch {
	case err != nil || !c.IsCA || len(c.DNSNames) > 0:
		return false
	case !hasKey(keyText):
		return true
	}
	for _, a := range authoritiesIn(certText) {
		c, err := x509.ParseCertificate([]byte(a.Value()))
		if err != nil || len(namesOf(c)) == 0 {
			continue
		}
		// A chain in reverse order ends with the server's certificate, and openssl req -x509 marks a
		// server's certificate as a CA's. The operator must learn why neither is served.
		isServerMarkedAsCA := c.IsCA && selfSigned(c) && bytes.Equal(c.Raw, first)
		if !c.IsCA || isServerMarkedAsCA {
			return false
		}
	}
	_, err = tls.X509KeyPair(certText, keyText)
	return err != nil
}

// firstCertificate checks that all PEM blocks are complete. Package tls skips broken ones, and would
// accept a half-written chain.
func firstCertificate(text []byte) (der []byte, err error) {
	blocks := 0
	block, rest := pem.Decode(text)
	for ; block != nil; block, rest = pem.Decode(rest) {
		blocks++
		if der == nil && block.Type == "CERTIFICATE" {
			der = block.Bytes
		}
	}
	switch {
	case blocks == 0 || blocks != bytes.Count(text, []byte("-----BEGIN")) || bytes.HasPrefix(bytes.TrimSpace(rest), []byte("-")):
		return nil, errors.New("the file is incomplete, or is not in PEM format")
	case der == nil:
		return nil, errOther
	}
	return der, nil
}

// namesOf returns a certificate's DNS names, or else its common name if that looks like a domain.
func namesOf(c *x509.Certificate) (names []string) {
	for _, name := range c.DNSNames {
		names = append(names, hostname.Pattern(name))
	}
	if name := c.Subject.CommonName; len(names) == 0 && strings.Contains(name, ".") && !strings.Contains(name, " ") {
		return []string{hostname.Pattern(name)}
	}
	return names
}

// CheckChain returns an error if a certificate for another domain follows the first one. A server
// would send it as a part of the chain, and that domain's handshakes would fail.
func CheckChain(c *tls.Certificate) error {
	var leaf, previous *x509.Certificate
	for _, der := range c.Certificate {
		next, err := x509.ParseCertificate(der)
		if err != nil {
			continue // clients may still accept it
		}
		if leaf == nil {
			leaf = next
		}
		for _, name := range namesOf(next) {
			if next != leaf && !slices.Contains(namesOf(leaf), name) && previous.CheckSignatureFrom(next) != nil {
				return fmt.Errorf("the file also has a certificate for %q, but only its first is served; give each certificate a file of its own in tls.dir", name)
			}
		}
		previous = next
	}
	return nil
}
