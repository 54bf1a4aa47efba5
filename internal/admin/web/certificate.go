package web

import (
	"crypto/tls"
	"net/http"
	"slices"

	"github.com/subak-io/subak/internal/base/authority"
)

// rootPath serves the certificate with which browsers and curl verify the port.
const rootPath = "/ca.pem"

// newTLS returns the port's TLS settings. The command line asks for the certificate of its token, and any other
// client gets that of the gossip key. No client certificate is requested, so none grants anything.
func (s *Server) newTLS() *tls.Config {
	hosts := slices.Concat([]string{"localhost", "127.0.0.1", "::1", s.address.host}, s.cfg.Hosts, s.cfg.Names)
	ring := authority.NewRing(s.authorityKeys, slices.DeleteFunc(hosts, func(host string) bool { return host == "" })...)
	return &tls.Config{GetCertificate: ring.GetCertificate, MinVersion: tls.VersionTLS12}
}

// authorityKeys returns the secrets from which the port's certificates are derived, beginning with the default.
func (s *Server) authorityKeys() (keys [][]byte) {
	if s.cfg.GossipKeys != nil {
		keys = s.cfg.GossipKeys()
	}
	if len(keys) == 0 { // a token's certificate would let strangers test their guesses of that token offline
		keys = [][]byte{s.temporaryKey}
	}
	return slices.Concat(keys[:1], s.guard.tokens.Load().authorityKeys)
}

func (s *Server) serveRoot(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/x-pem-file")
	_, _ = w.Write(authority.CertificatePEM(authority.Of(s.authorityKeys()[0]).Root()))
}
