package rig

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
)

// tail keeps the end of what a child writes, at most tailMax bytes, and appends
// all of it to a file if one is open.
type tail struct {
	mu   sync.Mutex // guards all below
	text []byte
	file *os.File
	err  error // first error from writing the file
}

const tailMax = 32 << 10

// open appends all further output to the named file. It does nothing if name is empty.
func (t *tail) open(name string) (err error) {
	if name == "" {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file, err = os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	return nil
}

func (t *tail) close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file == nil {
		return t.err
	}
	err := errors.Join(t.err, t.file.Close())
	t.file = nil
	return err
}

// Write always reports success, so that a full disk does not break the child's output pipe and end
// the child.
func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file != nil && t.err == nil {
		_, t.err = t.file.Write(b)
	}
	t.text = append(t.text, b...)
	if over := len(t.text) - tailMax; over > 0 {
		t.text = append(t.text[:0], t.text[over:]...)
	}
	return len(b), nil
}

// last implements [Process.Last].
func (t *tail) last(n int) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := strings.Split(string(bytes.TrimSpace(t.text)), "\n")
	from := max(0, len(lines)-n)
	for i, line := range lines {
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			from = min(i, from)
			break
		}
	}
	return "    " + strings.Join(lines[from:min(from+n, len(lines))], "\n    ")
}

// first returns the first buffered line, and whether its newline has been written.
func (t *tail) first() (line string, complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	line, _, complete = strings.Cut(string(t.text), "\n")
	return line, complete
}
