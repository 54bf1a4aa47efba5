package web

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/internal/base/localuser"
)

// handshakeRecord is the first byte of a TLS connection. No HTTP request begins with it.
const handshakeRecord = 0x16

// callerListener returns each connection as a [callerConn].
type callerListener struct {
	net.Listener
	tls *tls.Config
	// virtual is set if the network exists only inside this process, so that no other user can connect.
	virtual bool
	exposed bool // other machines can connect
}

func (l callerListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	from, isTCP := c.RemoteAddr().(*net.TCPAddr)
	return &callerConn{
		Conn: c, tls: l.tls, isRemote: l.exposed && isTCP && !from.IP.IsLoopback(),
		isOwner: sync.OnceValue(func() bool { return l.virtual || localuser.IsSelfOrRoot(c) }),
	}, nil
}

// callerConn is a connection with what the guard needs to know about its caller. Its first byte decides
// between TLS and plain HTTP, so that one port serves probes and scrapers too.
type callerConn struct {
	net.Conn
	tls      *tls.Config
	isRemote bool
	// isOwner reports whether the caller is the node's user or root, on this machine.
	isOwner func() bool

	reader    io.Reader // nil before the first byte; net/http never reads concurrently
	encrypted atomic.Pointer[tls.Conn]
}

// callerOf returns the connection on which a request has arrived.
func callerOf(r *http.Request) *callerConn { return r.Context().Value(connKey{}).(*callerConn) }

func (c *callerConn) Read(b []byte) (int, error) {
	if c.reader == nil {
		var first [1]byte
		if _, err := io.ReadFull(c.Conn, first[:]); err != nil {
			return 0, err
		}
		c.reader = io.MultiReader(bytes.NewReader(first[:]), c.Conn)
		if first[0] == handshakeRecord {
			encrypted := tls.Server(rereadConn{c.Conn, c.reader}, c.tls)
			c.reader = encrypted
			c.encrypted.Store(encrypted)
		}
	}
	return c.reader.Read(b)
}

func (c *callerConn) Write(b []byte) (int, error) {
	if encrypted := c.encrypted.Load(); encrypted != nil {
		return encrypted.Write(b)
	}
	return c.Conn.Write(b)
}

// CloseWrite lets net/http deliver a refusal to a client that is still sending.
func (c *callerConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// isReadable reports whether the connection crosses a network without TLS.
func (c *callerConn) isReadable() bool { return c.isRemote && c.encrypted.Load() == nil }

// rereadConn is a connection whose first byte has been put back.
type rereadConn struct {
	net.Conn
	from io.Reader
}

func (c rereadConn) Read(b []byte) (int, error) { return c.from.Read(b) }
