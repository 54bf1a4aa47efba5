package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/term"
)

// Intervals between progress updates. On a terminal, one line is overwritten. In a log, every
// update adds a line, so the interval is long enough that short runs print nothing.
const (
	progressOnTerminal = 100 * time.Millisecond
	progressInLog      = 5 * time.Second
)

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// progress shows a counter on standard error until stop is called. onProgress updates the counter;
// it is nil if quiet is set or standard error is not a file.
func (p *program) progress(what string, quiet bool) (onProgress func(done, all int), stop func()) {
	return progressAs(p, what+": %d of %d, %s", quiet)
}

// progressAs is progress with a custom format, whose arguments are the completed count, the total
// and the elapsed time.
func progressAs(p *program, format string, quiet bool) (onProgress func(done, all int), stop func()) {
	if _, ok := p.err.(*os.File); quiet || !ok {
		return nil, func() {}
	}
	if !isTerminal(p.err) {
		return printPeriodically(p.err, format+"\n", progressInLog)
	}
	onProgress, end := printPeriodically(p.err, "\r"+format+" ", progressOnTerminal)
	return onProgress, func() {
		end()
		fmt.Fprint(p.err, "\r\x1b[K")
	}
}

// printPeriodically prints the latest counts on a timer rather than when they change, so that
// output continues during one long step.
func printPeriodically(w io.Writer, format string, every time.Duration) (onProgress func(done, all int), stop func()) {
	var latest atomic.Pointer[[2]int]
	var printer sync.WaitGroup
	started := time.Now()
	ticker := time.NewTicker(every)
	ended := make(chan struct{})
	printer.Go(func() {
		defer ticker.Stop()
		for {
			select {
			case <-ended:
				return
			case <-ticker.C:
				if count := latest.Load(); count != nil {
					fmt.Fprintf(w, format, count[0], count[1], time.Since(started).Round(progressOnTerminal))
				}
			}
		}
	})
	return func(done, all int) { latest.Store(&[2]int{done, all}) }, func() {
		close(ended)
		printer.Wait()
	}
}
