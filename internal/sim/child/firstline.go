package child

import "bytes"

// FirstLine is a writer that captures the first line, such as a child's listen address, and
// discards the rest. Create it with [NewFirstLine].
type FirstLine struct {
	ready chan []byte
	text  []byte
	done  bool
}

// NewFirstLine returns an empty FirstLine.
func NewFirstLine() *FirstLine { return &FirstLine{ready: make(chan []byte, 1)} }

// Ready delivers the line, without its newline, once it is complete or longer than 4 KiB.
func (f *FirstLine) Ready() <-chan []byte { return f.ready }

// Write never fails. It is not safe for concurrent use.
func (f *FirstLine) Write(b []byte) (int, error) {
	const most = 4 << 10
	if f.done {
		return len(b), nil
	}
	f.text = append(f.text, b...)
	if line, _, ok := bytes.Cut(f.text, []byte("\n")); ok || len(f.text) > most {
		f.ready <- line
		f.done, f.text = true, nil
	}
	return len(b), nil
}
