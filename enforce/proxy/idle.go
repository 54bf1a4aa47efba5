package proxy

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// idleTimer aborts a stream when neither side has sent for Config.StreamIdle, or when Exchange.Cut
// is called. It is nil if neither can happen, and its methods then do nothing. It is safe for
// concurrent use.
type idleTimer struct {
	limit   time.Duration
	timer   *time.Timer
	running atomic.Bool
	over    chan struct{} // closed when the limit was reached
	cause   *Cut          // set before over is closed
	once    sync.Once
	body    *inbound
	cancel  context.CancelFunc
}

// newIdleTimer returns a timer that is not yet running, and a context that it cancels.
func newIdleTimer(ctx context.Context, limit time.Duration, body *inbound) (*idleTimer, context.Context) {
	t := &idleTimer{limit: limit, body: body, over: make(chan struct{})}
	ctx, t.cancel = context.WithCancel(ctx)
	t.timer = time.AfterFunc(math.MaxInt64, func() { t.end(errIdle) })
	return t, ctx
}

// end cuts the exchange now. t must not be nil.
func (t *idleTimer) end(cause *Cut) {
	t.once.Do(func() {
		t.cause = cause
		close(t.over)
		t.cancel()
		// The HTTP/2 transport ignores the context while it waits for the body, so close the body
		// too.
		_ = t.body.Close()
		t.body.release()
	})
}

func (t *idleTimer) start() {
	if t != nil {
		t.running.Store(true)
		t.touch()
	}
}

// touch restarts the timer, because one side has sent data.
func (t *idleTimer) touch() {
	if t != nil && t.running.Load() {
		t.timer.Reset(t.limit)
	}
}

// Write implements io.Writer. It discards p and restarts the timer.
func (t *idleTimer) Write(p []byte) (int, error) {
	t.touch()
	return len(p), nil
}

// pause undoes start.
func (t *idleTimer) pause() {
	if t != nil {
		t.running.Store(false)
		t.timer.Stop()
	}
}

func (t *idleTimer) stop() {
	if t != nil {
		t.pause()
		t.cancel()
	}
}

func (t *idleTimer) done() <-chan struct{} {
	if t == nil {
		return nil
	}
	return t.over
}

func (t *idleTimer) expired() bool {
	select {
	case <-t.done():
		return true
	default:
		return false
	}
}
