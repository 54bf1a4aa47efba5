package authority

import (
	"crypto/tls"
	"crypto/x509"
)

// A client of the admin port has a token, and usually no gossip key. So each token has an authority too.
// A server that presents its certificate knows the token already, and the client needs no further file.

// TokenKey returns what stands for a gossip key in the authority of an admin token.
func TokenKey(token string) []byte { return []byte("admin token " + token) }

// TokenClient returns the settings of a client that accepts only servers that have the token.
func TokenClient(token string) *tls.Config {
	a, roots := Of(TokenKey(token)), x509.NewCertPool()
	roots.AddCert(a.root)
	return &tls.Config{ServerName: a.ServerName(), RootCAs: roots, MinVersion: tls.VersionTLS13}
}
