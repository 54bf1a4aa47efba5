package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// MaxMessage is the maximum size of a request or a response, in bytes.
const MaxMessage = 8 << 20

const (
	// defaultTimeout bounds a call whose context has no deadline.
	defaultTimeout = time.Minute
	// A call opens at most maxAttempts streams. The pause between them doubles from firstBackoff.
	maxAttempts  = 4
	firstBackoff = 50 * time.Millisecond
	// A stream is kept for the next call, which saves two round trips and TCP's slow start.
	maxIdlePerPeer = 4
	idleTimeout    = 5 * time.Second
)

var (
	// ErrUnsupported means that the peer has no handler for the method.
	ErrUnsupported = errors.New("the peer does not support this call; upgrade it")
	// ErrTooLarge means that the request or the response exceeds MaxMessage.
	ErrTooLarge = errors.New("the message is over the limit of 8 MiB")
)

// RemoteError is the text of the error that the peer's handler returned.
type RemoteError string

func (e RemoteError) Error() string { return string(e) }

// Streams opens and accepts encrypted streams between the nodes of one cluster. gossip.Gossip
// implements it.
type Streams interface {
	OpenStream(ctx context.Context, peer string) (io.ReadWriteCloser, error)
	OnStream(func(from string, stream io.ReadWriteCloser))
}

// RPC makes and serves request/response calls between peers. Each call has a stream to itself, so a
// large one delays neither other calls nor datagrams. The zero value is ready for Handle, and fails all
// calls until Connect. It is safe for concurrent use, and its goroutines end with the streams.
type RPC struct {
	streams atomic.Pointer[Streams]
	serving atomic.Int64 // accepted streams

	mu      sync.Mutex
	methods map[string]*method
	callers map[string]*caller       // the peers that have accepted streams
	idle    map[string][]*idleStream // by peer, the most recently used last
}

type idleStream struct {
	stream io.ReadWriteCloser
	expiry *time.Timer
}

// Connect starts to use a network. Set the handlers first, or early callers get ErrUnsupported.
func (r *RPC) Connect(s Streams) {
	r.streams.Store(&s)
	s.OnStream(r.serve)
}

// Call runs a method at a peer and returns its response. It does not retain the request. A node
// cannot call itself.
//
// If the stream fails, Call retries a few times within 350 ms, so the handler may run more than
// once. It gives up when ctx ends, or after a minute if ctx has no deadline. The error wraps
// [ErrUnsupported], [ErrTooLarge] or a [RemoteError] if the outcome is known. After any other
// error, the handler may or may not have run.
func (r *RPC) Call(ctx context.Context, peer, method string, request []byte) (response []byte, err error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	if response, err = r.call(ctx, peer, message{method: method, body: request}); err != nil {
		return nil, fmt.Errorf("call %s at %s: %w", method, peer, err)
	}
	return response, nil
}

func (r *RPC) call(ctx context.Context, peer string, request message) ([]byte, error) {
	if err := errors.Join(request.validate(), ctx.Err()); err != nil {
		return nil, err
	}
	// The peer may have closed an idle stream, so a failure on one does not count as an attempt.
	if stream := r.takeIdle(peer); stream != nil {
		if response, err := r.roundTrip(ctx, peer, stream, request); err == nil {
			return response.result()
		}
	}
	for attempt := 1; ; attempt++ {
		response, err := r.attempt(ctx, peer, request)
		switch {
		case err == nil:
			return response.result()
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case attempt == maxAttempts:
			return nil, err
		}
		select {
		case <-time.After(firstBackoff << (attempt - 1)):
		case <-ctx.Done():
			return nil, fmt.Errorf("%w after: %w", ctx.Err(), err)
		}
	}
}

// attempt sends a request on a new stream.
func (r *RPC) attempt(ctx context.Context, peer string, request message) (message, error) {
	if err := ctx.Err(); err != nil {
		return message{}, err
	}
	streams := r.streams.Load()
	if streams == nil {
		return message{}, errors.New("gossip has not started yet")
	}
	stream, err := (*streams).OpenStream(ctx, peer)
	if err != nil {
		return message{}, err
	}
	return r.roundTrip(ctx, peer, stream, request)
}

// roundTrip sends a request and reads the response. Then it closes the stream or keeps it as idle.
func (r *RPC) roundTrip(ctx context.Context, peer string, stream io.ReadWriteCloser, request message) (response message, err error) {
	stop := context.AfterFunc(ctx, func() { _ = stream.Close() })
	if err = request.write(stream); err == nil {
		response, err = readMessage(stream)
	}
	if stop() && err == nil {
		r.keepIdle(peer, stream)
	} else {
		_ = stream.Close()
	}
	return response, err
}

func (r *RPC) takeIdle(peer string) io.ReadWriteCloser {
	r.mu.Lock()
	defer r.mu.Unlock()
	idle := r.idle[peer]
	if len(idle) == 0 {
		return nil
	}
	s := idle[len(idle)-1]
	s.expiry.Stop()
	r.removeIdleLocked(peer, s)
	return s.stream
}

func (r *RPC) keepIdle(peer string, stream io.ReadWriteCloser) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.idle[peer]) >= maxIdlePerPeer {
		_ = stream.Close()
		return
	}
	s := &idleStream{stream: stream}
	s.expiry = time.AfterFunc(idleTimeout, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.removeIdleLocked(peer, s) {
			_ = stream.Close()
		}
	})
	if r.idle == nil {
		r.idle = map[string][]*idleStream{}
	}
	r.idle[peer] = append(r.idle[peer], s)
}

func (r *RPC) removeIdleLocked(peer string, s *idleStream) (found bool) {
	i := slices.Index(r.idle[peer], s)
	if i < 0 {
		return false
	}
	if r.idle[peer] = slices.Delete(r.idle[peer], i, i+1); len(r.idle[peer]) == 0 {
		delete(r.idle, peer)
	}
	return true
}
