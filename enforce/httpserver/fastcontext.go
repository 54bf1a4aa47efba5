package httpserver

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"
)

// fastContext is the context of all requests of one connection on the fast path. It is cancelled
// when the client is gone.
//
// Detecting that takes a timer, a goroutine and a read, which only a request that waits has use for.
// So the watch starts watchAfter after a request first calls Done, which deriving a cancellable
// context does too.
type fastContext struct {
	context.Context
	cancel context.CancelFunc
	client *guarded
	closed context.Context // ends with Server.Close

	mu             sync.Mutex // guards the following fields; a transport may call Done after its request has ended
	serving, armed bool
	timer          *time.Timer   // runs watch
	watched        chan struct{} // receives when watch returns
}

func (s *Server) newFastContext(g *guarded) *fastContext {
	c := &fastContext{client: g, closed: s.closed}
	c.Context, c.cancel = context.WithCancel(connContext(s.baseContext(nil), g))
	return c
}

func (c *fastContext) Done() <-chan struct{} {
	c.arm()
	return c.Context.Done()
}

func (c *fastContext) arm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.serving || c.armed {
		return
	}
	c.armed = true
	_ = c.client.SetReadDeadline(time.Time{}) // the header or idle timeout must not end the watch
	if c.timer == nil {
		c.watched = make(chan struct{}, 1)
		c.timer = time.AfterFunc(watchAfter, c.watch)
	} else {
		c.timer.Reset(watchAfter)
	}
}

func (c *fastContext) watch() {
	stop := context.AfterFunc(c.closed, c.cancel)
	err := c.client.awaitDisconnect(make([]byte, 1))
	stop()
	if !c.client.interrupted.Load() || !errors.Is(err, os.ErrDeadlineExceeded) {
		c.cancel()
	}
	c.watched <- struct{}{}
}

// beginRequest allows a watch. The caller must not read from the client until endRequest returns.
func (c *fastContext) beginRequest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serving = true
}

// endRequest ends any watch.
func (c *fastContext) endRequest() {
	c.mu.Lock()
	watching := c.armed && !c.timer.Stop()
	c.serving, c.armed = false, false
	c.mu.Unlock()
	if watching {
		_ = c.client.SetReadDeadline(time.Unix(1, 0))
		<-c.watched
		_ = c.client.SetReadDeadline(time.Time{})
	}
}
