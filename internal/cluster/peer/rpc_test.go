package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pipes connects a caller named "a" to one callee.
type pipes struct {
	serve  func(string, io.ReadWriteCloser)
	refuse error // what OpenStream returns, if set

	mu     sync.Mutex
	opened []net.Conn
}

func (p *pipes) OnStream(serve func(string, io.ReadWriteCloser)) { p.serve = serve }

func (p *pipes) OpenStream(context.Context, string) (io.ReadWriteCloser, error) {
	if p.refuse != nil {
		return nil, p.refuse
	}
	return p.openFrom("a"), nil
}

func (p *pipes) openFrom(caller string) net.Conn {
	near, far := net.Pipe()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.opened = append(p.opened, far)
	go func() {
		defer far.Close()
		p.serve(caller, far)
	}()
	return near
}

// pipesFrom connects a further caller to the same callee.
type pipesFrom struct {
	network *pipes
	caller  string
}

func (pipesFrom) OnStream(func(string, io.ReadWriteCloser)) {}

func (p pipesFrom) OpenStream(context.Context, string) (io.ReadWriteCloser, error) {
	return p.network.openFrom(p.caller), nil
}

// reset breaks all streams, and returns how many were ever opened.
func (p *pipes) reset() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.opened {
		c.Close()
	}
	return len(p.opened)
}

// withPair runs a test in virtual time. The callee has the method "echo".
func withPair(t *testing.T, test func(t *testing.T, caller, callee *RPC, network *pipes)) {
	synctest.Test(t, func(t *testing.T) {
		caller, callee, network := &RPC{}, &RPC{}, &pipes{}
		callee.Handle("echo", func(_ context.Context, _ string, request []byte) ([]byte, error) { return request, nil })
		caller.Connect(network)
		callee.Connect(network)
		test(t, caller, callee, network)
		time.Sleep(stallTimeout + time.Second)
		caller.mu.Lock()
		defer caller.mu.Unlock()
		callee.mu.Lock()
		defer callee.mu.Unlock()
		if idle, served := len(caller.idle), callee.serving.Load(); idle != 0 || served != 0 || len(callee.callers) != 0 {
			t.Errorf("%d peers have idle streams and %d streams are served, want none", idle, served)
		}
	})
}

func TestCallsOfEverySizeShareOneStream(t *testing.T) {
	withPair(t, func(t *testing.T, caller, _ *RPC, network *pipes) {
		for _, size := range []int{0, 1, inlineBody, inlineBody + 1, MaxMessage} {
			request := bytes.Repeat([]byte{byte(size)}, size)
			if got, err := caller.Call(t.Context(), "b", "echo", request); err != nil || !bytes.Equal(got, request) {
				t.Errorf("%d bytes came back as %d: %v", size, len(got), err)
			}
		}
		if got := network.reset(); got != 1 {
			t.Errorf("%d streams were opened, want 1", got)
		}
	})
}

func TestAnErrorResponseIsReturnedWithoutRetries(t *testing.T) {
	withPair(t, func(t *testing.T, caller, callee *RPC, network *pipes) {
		callee.Handle("fail", func(_ context.Context, from string, _ []byte) ([]byte, error) {
			return nil, errors.New("no room for " + from)
		})
		callee.Handle("large", func(context.Context, string, []byte) ([]byte, error) { return make([]byte, MaxMessage+1), nil })
		start := time.Now()
		if _, err := caller.Call(t.Context(), "b", "fail", nil); !errors.Is(err, RemoteError("no room for a")) {
			t.Errorf("a failing handler: %v", err)
		}
		if _, err := caller.Call(t.Context(), "b", "large", nil); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a response over the limit: %v", err)
		}
		if _, err := caller.Call(t.Context(), "b", "echo", make([]byte, MaxMessage+1)); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a request over the limit: %v", err)
		}
		if _, err := caller.Call(t.Context(), "b", "unknown", make([]byte, 1<<20)); !errors.Is(err, ErrUnsupported) {
			t.Errorf("an unknown method: %v", err)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("the calls took %v, want no wait", took)
		}
	})
}

func TestACallIsRetriedWhenItsStreamBreaks(t *testing.T) {
	withPair(t, func(t *testing.T, caller, callee *RPC, network *pipes) {
		var runs atomic.Int64
		callee.Handle("flaky", func(context.Context, string, []byte) ([]byte, error) {
			if runs.Add(1) < maxAttempts {
				network.reset()
			}
			return []byte("done"), nil
		})
		if got, err := caller.Call(t.Context(), "b", "flaky", nil); string(got) != "done" {
			t.Errorf("got %q, %v after %d runs", got, err, runs.Load())
		}
		network.reset()
		start := time.Now()
		if _, err := caller.Call(t.Context(), "b", "echo", nil); err != nil || time.Since(start) != 0 {
			t.Errorf("after the peer closed the idle stream: %v in %v", err, time.Since(start))
		}
		network.refuse = errors.New("connection refused")
		if _, err := caller.Call(t.Context(), "dead", "echo", nil); !errors.Is(err, network.refuse) || time.Since(start) != 350*time.Millisecond {
			t.Errorf("a dead peer: %v in %v", err, time.Since(start))
		}
	})
}

func TestAHandlerEndsWhenItsCallerGivesUp(t *testing.T) {
	withPair(t, func(t *testing.T, caller, callee *RPC, _ *pipes) {
		ended := make(chan time.Time, 1)
		callee.Handle("wait", func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
			<-ctx.Done()
			ended <- time.Now()
			return nil, ctx.Err()
		})
		start := time.Now()
		if _, err := caller.Call(t.Context(), "b", "wait", nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		if got := (<-ended).Sub(start); got != defaultTimeout {
			t.Errorf("the handler ended after %v, want %v", got, defaultTimeout)
		}
	})
}

func TestABusyMethodQueuesItsCallsAndDelaysNoOther(t *testing.T) {
	withPair(t, func(t *testing.T, caller, callee *RPC, network *pipes) {
		var started atomic.Int64
		callee.Handle("slow", func(context.Context, string, []byte) ([]byte, error) {
			started.Add(1)
			time.Sleep(stallTimeout + time.Second)
			return nil, nil
		})
		var calls sync.WaitGroup
		for i := range 3 * maxRunning {
			caller := &RPC{}
			caller.Connect(pipesFrom{network, fmt.Sprint("peer", i%maxRunning)})
			calls.Go(func() {
				if _, err := caller.Call(t.Context(), "b", "slow", make([]byte, 2*inlineBody)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if _, err := caller.Call(t.Context(), "b", "echo", nil); err != nil || started.Load() != maxRunning {
			t.Errorf("another method: %v, with %d slow calls started, want %d", err, started.Load(), maxRunning)
		}
		calls.Wait()
		if started.Load() != 3*maxRunning {
			t.Errorf("%d runs for %d calls", started.Load(), 3*maxRunning)
		}
	})
}

func TestAStalledOrMalformedRequestIsDropped(t *testing.T) {
	for name, sent := range map[string]string{
		"half a body":    "\x00\x04\x00\x00\x00\x09echohalf",
		"a huge body":    "\x00\x04\xff\xff\xff\xffecho",
		"an unread echo": "\x00\x04\x00\x00\x00\x01echo!",
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(t *testing.T, _, _ *RPC, network *pipes) {
				stream, _ := network.OpenStream(t.Context(), "b")
				io.WriteString(stream, sent)
				time.Sleep(stallTimeout + time.Millisecond)
				if got, _ := io.ReadAll(stream); len(got) > 0 {
					t.Errorf("got %q, want a closed stream", got)
				}
			})
		})
	}
}

func TestStalledCallsOfOnePeerDelayNoOtherPeer(t *testing.T) {
	for name, tc := range map[string]struct {
		streams int
		sent    string
	}{
		"half a body":    {maxRunning, "\x00\x04\x00\x00\x00\x09echohalf"},
		"an unread echo": {maxRunning, "\x00\x04\x00\x00\x00\x01echo!"},
		"no request":     {maxServed, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(t *testing.T, caller, _ *RPC, network *pipes) {
				defer network.reset()
				for range tc.streams {
					stream := network.openFrom("stalled")
					if tc.sent != "" {
						io.WriteString(stream, tc.sent)
					}
				}
				synctest.Wait()
				start := time.Now()
				if _, err := caller.Call(t.Context(), "b", "echo", nil); err != nil || time.Since(start) != 0 {
					t.Errorf("the call of a healthy peer: %v after %v", err, time.Since(start))
				}
			})
		})
	}
}
