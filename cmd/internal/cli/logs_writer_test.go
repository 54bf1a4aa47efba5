package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLinesArriveInOrderAndCloseWaitsForThem(t *testing.T) {
	var got, want bytes.Buffer
	l := newAsyncLogWriter(&got, nil)
	for i := range 1000 {
		fmt.Fprintf(l, "line %d\n", i)
		fmt.Fprintf(&want, "line %d\n", i)
	}
	l.Close(time.Minute)
	if got.String() != want.String() {
		t.Errorf("got %d bytes, want %d, the same", got.Len(), want.Len())
	}
	if n, err := l.Write([]byte("late\n")); n != 5 || err != nil || strings.Contains(got.String(), "late") {
		t.Errorf("a write after the end: %d, %v", n, err)
	}
}

func TestAStalledLogReaderBlocksNoWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe() // writes block until the test reads
		l := newAsyncLogWriter(w, func(int) {})
		for range 2 * logQueueSize {
			fmt.Fprintln(l, "a line")
		}
		synctest.Wait()
		began := time.Now()
		l.Close(time.Second)
		if took := time.Since(began); took != time.Second {
			t.Errorf("Close took %v, want what it was given", took)
		}
		_ = r.Close()
	})
}

func TestDroppedLogLinesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		lost := 0
		l := newAsyncLogWriter(w, func(n int) { lost += n })
		fmt.Fprintln(l, "first")
		synctest.Wait() // the output goroutine has emptied the queue and is blocked on the reader
		for range logQueueSize + 7 {
			fmt.Fprintln(l, "a line")
		}
		all := make(chan string)
		go func() { b, _ := io.ReadAll(r); all <- string(b) }()
		l.Close(time.Minute)
		_ = w.Close()
		got := <-all
		if lost != 7 || !strings.HasPrefix(got, "first\na line\n") || strings.Count(got, "a line\n") != logQueueSize {
			t.Errorf("%d lost, %d lines, beginning %.40q", lost, strings.Count(got, "\n"), got)
		}
	})
}

type brokenWriter struct{ tries int }

func (g *brokenWriter) Write([]byte) (int, error) { g.tries++; return 0, errors.New("broken pipe") }

func TestAClosedLogReaderOnlyLosesLines(t *testing.T) {
	g := &brokenWriter{}
	l := newAsyncLogWriter(g, nil)
	fmt.Fprintln(l, "one")
	fmt.Fprintln(l, "two")
	l.Close(time.Minute)
	if g.tries != 2 {
		t.Errorf("%d tries, want one for each line", g.tries)
	}
}
