package cli

import (
	"io"
	"sync"
	"time"
)

// This file decouples logging from the reader of the log, which may be slow, stopped or gone. A
// logging goroutine never blocks, so the node keeps serving requests while a terminal is paused, a
// pipe is full or a disk hangs. Lines that do not fit in the queue are dropped, and their number is
// reported when the reader resumes.

// logQueueSize is the maximum number of buffered log lines. A line has up to a few hundred bytes.
const logQueueSize = 4096

// asyncLogWriter is an [io.Writer] for complete log lines that never blocks and never fails. It is
// safe for concurrent use. Create it with [newAsyncLogWriter].
type asyncLogWriter struct {
	to     io.Writer
	report func(lost int)
	lines  chan []byte
	done   chan struct{} // closed when the last line is written

	mu     sync.Mutex
	closed bool
	lost   int
}

// newAsyncLogWriter returns a writer to w and starts its output goroutine. The goroutine ends after
// Close, or with the process if w blocks forever. When w accepts data again after lines were
// dropped, report is called with their number; report may log.
func newAsyncLogWriter(w io.Writer, report func(lost int)) *asyncLogWriter {
	l := &asyncLogWriter{to: w, report: report, lines: make(chan []byte, logQueueSize), done: make(chan struct{})}
	go l.serve()
	return l
}

// Write queues a copy of one or more complete lines, or counts them as lost if the queue is full.
func (l *asyncLogWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return len(p), nil
	}
	select {
	case l.lines <- append([]byte(nil), p...):
	default:
		l.lost++
	}
	return len(p), nil
}

func (l *asyncLogWriter) serve() {
	defer close(l.done)
	for line := range l.lines {
		// Ignore the error, which means that the log has no reader at the moment. This line is
		// lost, and the next one is written as usual.
		_, _ = l.to.Write(line)
		if n := l.takeLost(); n > 0 {
			l.report(n)
		}
	}
}

func (l *asyncLogWriter) takeLost() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.lost
	l.lost = 0
	return n
}

// Close waits for the queued lines to be written, for at most the duration within. Later writes are
// dropped.
func (l *asyncLogWriter) Close(within time.Duration) {
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.lines)
	}
	l.mu.Unlock()
	limit := time.NewTimer(within)
	defer limit.Stop()
	select {
	case <-l.done:
	case <-limit.C:
	}
}
