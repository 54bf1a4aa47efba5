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
	// A peer that stalls keeps its streams and running calls until stallTimeout, or longer if it is only
	// slow. So one peer gets only a part of each bound.
	maxServedPerPeer, maxRunningPerPeer = maxServed / 4, maxRunning / 4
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

// caller is what one peer uses of the server's bounds. RPC.mu guards its fields.
type caller struct {
	streams int
	running map[*method]chan struct{}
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

// admit counts an accepted stream, unless the peer or this node has too many.
func (r *RPC) admit(from string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.callers[from]
	if c == nil {
		c = &caller{running: map[*method]chan struct{}{}}
	}
	if c.streams >= maxServedPerPeer || r.serving.Load() >= maxServed {
		return false
	}
	if r.callers == nil {
		r.callers = map[string]*caller{}
	}
	r.callers[from] = c
	c.streams++
	r.serving.Add(1)
	return true
}

// release undoes admit.
func (r *RPC) release(from string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.serving.Add(-1)
	if r.callers[from].streams--; r.callers[from].streams == 0 {
		delete(r.callers, from)
	}
}

// awaitTurn waits until a call on an admitted stream may run. Call done when it has ended.
func (r *RPC) awaitTurn(from string, m *method) (done func()) {
	r.mu.Lock()
	running := r.callers[from].running
	if running[m] == nil {
		running[m] = make(chan struct{}, maxRunningPerPeer)
	}
	own := running[m]
	r.mu.Unlock()
	own <- struct{}{}
	m.running <- struct{}{}
	return func() { _, _ = <-m.running, <-own }
}

// serve handles the calls on one stream, one after another.
func (r *RPC) serve(from string, stream io.ReadWriteCloser) {
	if !r.admit(from) {
		return
	}
	defer r.release(from)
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
	done := r.awaitTurn(s.from, m)
	defer done()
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
