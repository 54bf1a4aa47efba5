package peer

import (
	"bufio"
	"context"
	"io"
	"time"
)

const (
	// maxServed limits the number of accepted streams. While more than half that many are open,
	// each stream is closed after one call instead of being kept for reuse.
	maxServed = 512
	// maxRunning is how many calls of one method are served at once, which bounds the memory for their
	// messages. Further calls wait, and do not delay those of other methods.
	maxRunning = 8
	// stallTimeout closes a stream that transfers no bytes while no handler is running. It exceeds
	// idleTimeout, so that the caller normally closes first.
	stallTimeout = 2 * idleTimeout
	// progressStep is the maximum number of bytes written between two resets of the stall timer.
	progressStep = 64 << 10
)

type method struct {
	handler func(ctx context.Context, from string, request []byte) ([]byte, error)
	running chan struct{}
}

// Handle sets the handler of a method. The handler must be safe for concurrent use, and idempotent
// because calls are retried. It may keep the request. It must return when its context ends, which
// happens when the caller gives up or this node stops. Its error reaches the caller as a
// [RemoteError].
func (r *RPC) Handle(name string, h func(ctx context.Context, from string, request []byte) ([]byte, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.methods == nil {
		r.methods = map[string]*method{}
	}
	r.methods[name] = &method{handler: h, running: make(chan struct{}, maxRunning)}
}

func (r *RPC) method(name string) *method {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.methods[name]
}

// serve handles the calls on one stream, one after another.
func (r *RPC) serve(from string, stream io.ReadWriteCloser) {
	defer r.serving.Add(-1)
	if r.serving.Add(1) > maxServed {
		return
	}
	s := &servedStream{from: from, stream: stream, stall: time.AfterFunc(stallTimeout, func() { _ = stream.Close() })}
	s.in = bufio.NewReader(s)
	for r.serveCall(s) == nil && r.serving.Load() <= maxServed/2 {
		s.awaitPeek()
	}
	_ = stream.Close()
	s.awaitPeek()
	s.stall.Stop()
}

func (r *RPC) serveCall(s *servedStream) error {
	request, size, err := readHeader(s.in)
	if err != nil {
		return err
	}
	m := r.method(request.method)
	if m == nil {
		if _, err := s.in.Discard(size); err != nil {
			return err
		}
		return message{status: statusUnsupported}.write(s)
	}
	// The body is read only once the call may run. Until then TCP holds the caller back.
	s.stall.Stop()
	m.running <- struct{}{}
	defer func() { <-m.running }()
	s.stall.Reset(stallTimeout)
	request.body = make([]byte, size)
	if _, err := io.ReadFull(s.in, request.body); err != nil {
		return err
	}
	s.stall.Stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s.peek(cancel)
	return responseOf(m.handler(ctx, s.from, request.body)).write(s)
}

// servedStream is an accepted stream. Its Read and Write renew the stall timer.
type servedStream struct {
	from   string
	stream io.ReadWriteCloser
	stall  *time.Timer
	in     *bufio.Reader
	peeked chan struct{} // closed when peek's goroutine has stopped reading from in; nil before the first call
}

// peek calls cancel when the stream ends or the next request begins. A caller that gives up closes the
// stream, and only a read can notice that.
func (s *servedStream) peek(cancel context.CancelFunc) {
	peeked := make(chan struct{})
	s.peeked = peeked
	go func() {
		defer close(peeked)
		_, _ = s.in.Peek(1) // an error is reported by the next read
		cancel()
	}()
}

func (s *servedStream) awaitPeek() {
	if s.peeked != nil {
		<-s.peeked
	}
}

func (s *servedStream) Read(b []byte) (int, error) {
	n, err := s.stream.Read(b)
	s.stall.Reset(stallTimeout)
	return n, err
}

func (s *servedStream) Write(b []byte) (written int, err error) {
	for n := 0; written < len(b) && err == nil; written += n {
		s.stall.Reset(stallTimeout)
		n, err = s.stream.Write(b[written:min(written+progressStep, len(b))])
	}
	return written, err
}
