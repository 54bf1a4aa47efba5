package httpserver

import (
	"bytes"
	"context"
	"net"
	"slices"
	"time"
)

const (
	// Grace is how long a server that is shutting down still reads requests. Closing an idle
	// connection loses any request in transit, and clients do not retry a POST. So active
	// connections are ended by Connection: close, and only those that stay idle for Grace are
	// closed.
	Grace = 500 * time.Millisecond
	// closeNotice is how long before the shutdown deadline a WebSocket client is sent a close
	// frame. Until then the WebSocket may finish normally, like any other response.
	closeNotice = 8 * time.Second
)

// A stage of the shutdown is a context that ends when the stage begins.
type stage struct {
	context.Context
	begin context.CancelFunc
}

func newStage() (s stage) {
	s.Context, s.begin = context.WithCancel(context.Background())
	return s
}

type leavingKey struct{}

func (s *Server) baseContext(net.Listener) context.Context {
	return context.WithValue(context.Background(), leavingKey{}, s.leaving.Done())
}

// Leaving returns a channel that is closed when the request's server begins to shut down, or nil if
// the request is not from a Server.
func Leaving(request context.Context) <-chan struct{} {
	leaving, _ := request.Value(leavingKey{}).(<-chan struct{})
	return leaving
}

// Shutdown stops accepting connections and notifies clients, with Connection: close in HTTP/1.1 and
// GOAWAY in HTTP/2. WebSockets get a close frame (1001, going away) 8 s before ctx's deadline, or
// immediately if it has none. Shutdown waits for requests in flight. If ctx ends first, it returns
// ctx's error and leaves the remaining connections to Close.
func (s *Server) Shutdown(ctx context.Context) error {
	grace := Grace
	s.leaving.begin()
	deadline, bounded := ctx.Deadline()
	left := time.Until(deadline)
	if bounded {
		grace = min(grace, left/2)
	}
	if bounded && left > closeNotice {
		defer time.AfterFunc(left-closeNotice, s.ending.begin).Stop()
	} else {
		s.ending.begin()
	}
	last, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	_ = s.conns.awaitNone(last) // usually times out, because idle connections stay open
	s.stopped.begin()
	err := s.http.Shutdown(ctx)
	// Also wait for the connections that net/http does not track: hijacked ones, and those on the
	// fast path.
	if late := s.conns.awaitNone(ctx); late != nil {
		return late
	}
	return err
}

// Close closes all connections immediately.
func (s *Server) Close() error {
	s.leaving.begin()
	s.stopped.begin()
	s.ending.begin()
	err := s.http.Close()
	left, _ := s.conns.open()
	for _, c := range left {
		_ = c.Close() // fails only on a connection that has just been closed
	}
	s.closed.begin()
	return err
}

// awaitNone waits until no connection is left, or returns ctx's error.
func (s *conns) awaitNone(ctx context.Context) error {
	_, none := s.open()
	if none == nil {
		return nil
	}
	select {
	case <-none:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

const closeField = "Connection: close\r\n"

// withClose inserts closeField after the status line of an HTTP/1.1 response. It returns nil if p
// is not such a response, or already has a Connection header. net/http cannot be made to add the
// header without also closing the idle connections.
func withClose(p []byte) []byte {
	head, _, _ := bytes.Cut(p, []byte("\r\n\r\n"))
	fields := bytes.IndexByte(p, '\n') + 1
	if !bytes.HasPrefix(p, []byte("HTTP/1.1 ")) || fields == 0 || bytes.Contains(head, []byte("\r\nConnection: ")) {
		return nil
	}
	return slices.Concat(p[:fields], []byte(closeField), p[fields:])
}
