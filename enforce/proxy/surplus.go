package proxy

import (
	"errors"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
)

var errSurplus = errors.New("the backend sent bytes after the end of its previous response")

// surplusGuard keeps bytes that followed one response from being taken for the next one.
//
// net/http's transport gives a connection to the next request before it checks its read buffer for
// such bytes. If that request is quick enough, it gets them as its response, and its real response
// goes to yet another client. A real response needs a read from the socket after the request's first
// write, so the guard rejects a response that begins without one. Surplus bytes that arrive after that
// write cannot be distinguished from a response.
type surplusGuard struct {
	conn  atomic.Pointer[backendConn] // nil unless the attempt reuses an HTTP/1 connection of the transport
	found atomic.Bool
}

// watch starts to guard the connection of an attempt.
func (g *surplusGuard) watch(info httptrace.GotConnInfo, overHTTP1 bool) {
	c := backendConnOf(info.Conn)
	if c != nil && info.Reused && overHTTP1 {
		c.progress.Store(beforeRequest)
	} else {
		c = nil
	}
	g.conn.Store(c)
	g.found.Store(false)
}

// onFirstByte runs on the transport's goroutine, before that can reuse the connection again.
func (g *surplusGuard) onFirstByte() {
	if c := g.conn.Load(); c != nil && c.progress.Load() != responseRead {
		g.found.Store(true)
		_ = c.Close()
	}
}

// check returns the result of a round trip, unless surplus bytes have caused it.
func (g *surplusGuard) check(r *http.Request, res *http.Response, err error) (*http.Response, error) {
	if !g.found.Swap(false) {
		return res, err
	}
	if err == nil {
		res.Body.Close()
	}
	if repeatable(r) {
		return nil, errStale
	}
	return nil, errSurplus
}
