package httpserver

import (
	"runtime"
	"sync/atomic"
)

// turns lets the readers of connections that may be part of a flood continue only as fast as the
// node serves what they have read.
//
// A pause begins only after refusals. Until then Go would run the readers of all connections before
// most of their handlers, and 2,000 HTTP/2 connections would start 32,000 handlers at once. Every
// other goroutine would then wait for seconds. Here a reader yields the processor while it holds one
// of a few turns. That takes no time on an idle node, and the longer the more goroutines are runnable.
type turns struct {
	held    chan struct{}
	refused chan struct{} // admits a few refused connections to the queue for held, so that new ones wait less
	waiting atomic.Int64
}

func newTurns() *turns {
	n := runtime.GOMAXPROCS(0)
	return &turns{held: make(chan struct{}, n), refused: make(chan struct{}, n)}
}

// await waits for a turn, in order of arrival among the connections of the same kind.
func (t *turns) await(wasRefused bool) {
	t.waiting.Add(1)
	defer t.waiting.Add(-1)
	if wasRefused {
		t.refused <- struct{}{}
		defer func() { <-t.refused }()
	}
	t.held <- struct{}{}
	runtime.Gosched()
	<-t.held
}

// backlogged reports whether a reader is waiting for a turn.
func (t *turns) backlogged() bool { return t.waiting.Load() > int64(cap(t.held)) }
