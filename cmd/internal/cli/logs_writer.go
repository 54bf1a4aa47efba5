package cli

import (
	"io"
	"sync"
	"time"
)

// This part writes log lines to a reader that may be slow, stopped or gone.
// The caller never waits for that reader: a node goes on deciding while a
// terminal is paused, a pipe is full or a disk hangs. Lines that do not fit in the
// queue are lost, and are reported when the reader resumes.

// logQueueSize is how many lines wait for the reader at most, each of up to a few
// hundred bytes.
const logQueueSize = 4096

// asyncLogWriter is an [io.Writer] for whole lines that never blocks and never fails. It
// may be used from several goroutines. Make it with [newAsyncLogWriter].
type asyncLogWriter struct {
	to     io.Writer
	report func(lost int)
	lines  chan []byte
	done   chan struct{} // closed when the last line is written

	mu     sync.Mutex
	closed bool
	lost   int
}

// newAsyncLogWriter returns a writer to w and starts the goroutine that serves it. It ends with
// Close, or with the process if w never takes another byte. When the reader resumes
// after lines were lost, report gets their number; it may log.
func newAsyncLogWriter(w io.Writer, report func(lost int)) *asyncLogWriter {
	l := &asyncLogWriter{to: w, report: report, lines: make(chan []byte, logQueueSize), done: make(chan struct{})}
	go l.serve()
	return l
}

// Write takes a copy of one or more whole lines, or counts them as lost.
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
		// An error means that there is no reader at the moment; the next line tries again.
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

// Close ends the writer and waits for what is queued, at most for the given time.
// What is written later is dropped.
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
