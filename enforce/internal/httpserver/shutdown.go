package httpserver

import (
	"bytes"
	"context"
	"net"
	"slices"
	"time"
)

const (
	// Grace is how long a server that shuts down still reads requests. Closing an idle connection
	// loses a request that is on its way, and a client does not repeat a POST. So connections in
	// use end by Connection: close, and only those that stay idle for so long are closed.
	Grace = 500 * time.Millisecond
	// closeNotice is how long before the deadline a WebSocket is told to go. Until then it may end
	// by itself, like any other answer.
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

// Leaving returns what is closed when the server of a request begins to shut down, or nil.
func Leaving(request context.Context) <-chan struct{} {
	leaving, _ := request.Value(leavingKey{}).(<-chan struct{})
	return leaving
}

// Shutdown accepts no more connections, tells the clients, and waits for them until ctx ends.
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
	_ = s.conns.awaitNone(last) // idle connections usually outlast it
	s.stopped.begin()
	err := s.http.Shutdown(ctx)
	if late := s.conns.awaitNone(ctx); late != nil { // those that net/http does not keep
		return late
	}
	return err
}

// Close cuts everything off.
func (s *Server) Close() error {
	s.leaving.begin()
	s.stopped.begin()
	s.ending.begin()
	err := s.http.Close()
	left, _ := s.conns.open()
	for _, c := range left {
		_ = c.Close() // fails on one that has just been closed
	}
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

// withClose adds closeField to the beginning of an HTTP/1.1 answer. It returns nil for anything
// else, and if net/http has decided about the connection itself. net/http cannot be told to add
// the field without also closing the idle connections.
func withClose(p []byte) []byte {
	head, _, _ := bytes.Cut(p, []byte("\r\n\r\n"))
	fields := bytes.IndexByte(p, '\n') + 1
	if !bytes.HasPrefix(p, []byte("HTTP/1.1 ")) || fields == 0 || bytes.Contains(head, []byte("\r\nConnection: ")) {
		return nil
	}
	return slices.Concat(p[:fields], []byte(closeField), p[fields:])
}
