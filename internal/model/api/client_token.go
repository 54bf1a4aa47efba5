package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/localuser"
)

// FixWithoutTLS is the remedy for a [Client]'s error that wraps http.ErrSchemeMismatch.
const FixWithoutTLS = "the token was not sent, because this server has no TLS; if you are sure that it is a node that is not yet upgraded, write --admin http://HOST:PORT"

// tokenDialer opens the connections on which a token may be sent. The server must prove by its certificate
// that it knows the token, also on loopback, where any user can take the port while the node is down.
//
// A node that has no TLS or no tokens lacks such a certificate. It gets a plain
// connection if that is on loopback, and the kernel names a user of the server who could read the token anyway.
type tokenDialer struct {
	connect     func(context.Context) (net.Conn, error)
	token, file string
	timeout     time.Duration
	onlyTLS     bool
}

func (d tokenDialer) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	c, err := d.connect(ctx)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(c, authority.TokenClient(d.token))
	if err = secure.HandshakeContext(ctx); err == nil {
		return secure, nil
	}
	_ = c.Close()
	if d.onlyTLS || !lacksCertificate(err) || !isLoopback(c) {
		return nil, err
	}
	if plain, ok := d.dialTrusted(ctx); ok {
		return plain, nil
	}
	return nil, err
}

// dialTrusted checks the very connection that it returns, because the port may change hands between two.
func (d tokenDialer) dialTrusted(ctx context.Context) (c net.Conn, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout/2) // so that the caller gets the handshake's error, and no timeout
	defer cancel()
	c, err := d.connect(ctx)
	if err != nil {
		return nil, false
	}
	if !isLoopback(c) || !localuser.ServerCanRead(ctx, c, d.file) {
		_ = c.Close()
		return nil, false
	}
	return c, true
}

// lacksCertificate reports whether a handshake has failed because the server has no TLS, or another certificate.
func lacksCertificate(err error) bool {
	_, isPlain := errors.AsType[tls.RecordHeaderError](err)
	_, isOther := errors.AsType[*tls.CertificateVerificationError](err)
	return isPlain || isOther
}

func isLoopback(c net.Conn) bool {
	to, ok := c.RemoteAddr().(*net.TCPAddr)
	return ok && to.IP.IsLoopback()
}
