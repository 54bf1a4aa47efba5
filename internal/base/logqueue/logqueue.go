// Package logqueue keeps a slow or blocked [slog.Handler] from blocking the code that logs.
//
// A node logs from its main loop and with locks held, so a paused terminal, a full pipe or a hanging
// disk would otherwise stop it. One goroutine makes all calls to the handler, including Enabled and
// WithAttrs, which may take the same lock as Handle. Records keep their order, time and source. Those
// that do not fit in the queue are dropped, and their number is logged when the handler resumes.
//
// Everything is safe for concurrent use.
package logqueue

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// size is the number of records that can wait. One takes a few hundred bytes.
	size = 4096
	// closeMax is how long Close waits for the handler.
	closeMax = time.Second
	// levelEvery is how often an idle queue checks whether the handler accepts debug records.
	levelEvery = time.Second
)

// Queue passes records to a handler in the background.
type Queue struct {
	to      slog.Handler
	entries chan *entry   // pointers, so that an empty queue takes little memory
	done    chan struct{} // closed when the last record is handled
	noDebug atomic.Bool   // the handler refused debug records when it was last checked
	lost    atomic.Int64

	mu     sync.Mutex // guards closed, and sends on entries
	closed bool
}

type entry struct {
	ctx     context.Context
	record  slog.Record
	handler func() slog.Handler
}

// New starts a queue. Its goroutine ends after Close, or with the process if the handler blocks forever.
func New(to slog.Handler) *Queue {
	q := &Queue{to: to, entries: make(chan *entry, size), done: make(chan struct{})}
	go q.run()
	return q
}

// Logger returns a logger whose methods never block.
func (q *Queue) Logger() *slog.Logger {
	return slog.New(handler{q, func() slog.Handler { return q.to }})
}

// Close waits up to a second for the queued records to be handled. Later records are dropped.
func (q *Queue) Close() {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.entries)
	}
	q.mu.Unlock()
	select {
	case <-q.done:
	case <-time.After(closeMax):
	}
}

func (q *Queue) add(e entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	select {
	case q.entries <- &e:
	default:
		q.lost.Add(1)
	}
}

func (q *Queue) run() {
	defer close(q.done)
	idle := time.NewTicker(levelEvery)
	defer idle.Stop()
	for {
		q.noDebug.Store(!q.to.Enabled(context.Background(), slog.LevelDebug))
		select {
		case <-idle.C:
		case e, open := <-q.entries:
			if !open {
				return
			}
			deliver(e.ctx, e.handler(), e.record)
			q.reportLost()
		}
	}
}

func (q *Queue) reportLost() {
	if lost := q.lost.Swap(0); lost > 0 {
		r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were lost: the reader of the log did not keep up", 0)
		r.Add("lines", lost)
		deliver(context.Background(), q.to, r)
	}
}

func deliver(ctx context.Context, to slog.Handler, r slog.Record) {
	if to.Enabled(ctx, r.Level) {
		_ = to.Handle(ctx, r) // the log has no reader at the moment, so only this record is lost
	}
}

// handler is the side of a queue that loggers call.
type handler struct {
	queue *Queue
	// target returns the queue's handler with this one's attributes and groups. Only the queue's
	// goroutine may call it.
	target func() slog.Handler
}

// Enabled leaves the decision to the queue's goroutine, so that a record is not lost just after the
// handler's level was lowered. Debug records are too frequent for that.
func (h handler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || !h.queue.noDebug.Load()
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	copied := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		copied.AddAttrs(snapshot(a))
	}
	h.queue.add(entry{ctx, copied, h.target})
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs = snapshots(attrs)
	return handler{h.queue, sync.OnceValue(func() slog.Handler { return h.target().WithAttrs(attrs) })}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.queue, sync.OnceValue(func() slog.Handler { return h.target().WithGroup(name) })}
}
