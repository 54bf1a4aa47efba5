package httpserver

import (
	"runtime"
	"sync/atomic"
	"time"
)

// turns lets the readers of connections that may be part of a flood continue only as fast as the
// node serves what they have read, and only after all other connections with input.
//
// A pause begins only after refusals. Until then Go would run the readers of all connections before
// most of their handlers, and 2,000 HTTP/2 connections would start 32,000 handlers at once. Every
// other goroutine would then wait for seconds. Here a reader holds one of a few turns while other
// goroutines run, and usually until Go has polled the network. That takes no time on an idle node, and
// the longer the more goroutines are runnable.
//
// Yielding the processor would not suffice. While any goroutine is runnable, Go polls the network only
// every 10 ms, and a page would wait that long for each of its messages from the client or the backend.
type turns struct {
	free    chan *pollWaiter // one for each turn that nobody holds
	all     []*pollWaiter
	waiting atomic.Int64
	// Each of these admits only a few connections of one kind to the queue for free, so that the other
	// kinds wait less.
	refused, late chan struct{}
}

// promptMax is the time after its handshake within which a connection counts as opened for its first
// request. The cost of handshakes limits how fast such connections arrive. But a flood can open any
// number in advance, and then use them all at once.
const promptMax = 100 * time.Millisecond

// readerKind selects the queue in which a reader waits for its turn.
type readerKind uint8

const (
	promptReader  readerKind = iota // has had no request decided, and is within promptMax
	lateReader                      // has had no request decided, and is older
	refusedReader                   // its latest request was refused
)

func newTurns() *turns {
	n := runtime.GOMAXPROCS(0)
	t := &turns{free: make(chan *pollWaiter, n), refused: make(chan struct{}, n), late: make(chan struct{}, n)}
	for i := range n {
		t.all = append(t.all, newPollWaiter())
		t.free <- t.all[i]
	}
	return t
}

// await waits for a turn, in order of arrival among the connections of the same kind.
func (t *turns) await(kind readerKind) {
	t.waiting.Add(1)
	defer t.waiting.Add(-1)
	if kind != promptReader {
		entry := t.refused
		if kind == lateReader {
			entry = t.late
		}
		entry <- struct{}{}
		defer func() { <-entry }()
	}
	turn := <-t.free
	if kind != promptReader { // a node that admitted traffic saturates polls too rarely for all new connections
		turn.wait()
	}
	runtime.Gosched() // the goroutines that the same poll has woken run first
	t.free <- turn
}

// backlogged reports whether a reader is waiting for a turn.
func (t *turns) backlogged() bool { return t.waiting.Load() > int64(len(t.all)) }

// close frees the turns' file descriptors. A later turn only yields the processor.
func (t *turns) close() {
	for _, turn := range t.all {
		turn.close()
	}
}
