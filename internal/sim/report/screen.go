package report

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/term"
)

// Screen prints lines of text. On a terminal it also redraws a live status display (the frame)
// below them. It is safe for concurrent use.
type Screen struct {
	mu    sync.Mutex // guards all
	out   io.Writer
	file  *os.File // the terminal; nil when there is none
	drawn int      // lines of the frame on the screen
}

const (
	hideCursor = "\x1b[?25l"
	showCursor = "\x1b[?25h"
	clearBelow = "\x1b[J"
)

// NewScreen returns a screen that writes to out. It draws a live display only if out is a terminal
// and plain is false.
func NewScreen(out io.Writer, plain bool) *Screen {
	s := &Screen{out: out}
	if f, ok := out.(*os.File); ok && !plain && term.IsTerminal(int(f.Fd())) {
		s.file = f
	}
	return s
}

// Live reports whether the output is a terminal on which a live status display can be drawn.
func (s *Screen) Live() bool { return s.file != nil }

// Size returns the terminal's size in characters.
func (s *Screen) Size() (width, height int) {
	if s.file != nil {
		if w, h, err := term.GetSize(int(s.file.Fd())); err == nil && w > 20 && h > 4 {
			return w, h
		}
	}
	return 80, 24
}

// Say prints a permanent line above the live status display.
func (s *Screen) Say(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eraseLocked()
	fmt.Fprintf(s.out, format+"\n", args...)
}

// Draw replaces the live status display with the lines in frame. It does nothing without a
// terminal.
func (s *Screen) Draw(frame []string) {
	if s.file == nil {
		return
	}
	width, height := s.Size()
	frame = frame[:min(len(frame), height-1)]
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	b.WriteString(hideCursor)
	if s.drawn > 0 {
		fmt.Fprintf(&b, "\x1b[%dA\r", s.drawn)
	}
	b.WriteString(clearBelow)
	for _, line := range frame {
		fmt.Fprintf(&b, "%.*s\n", width-1, line)
	}
	s.drawn = len(frame)
	fmt.Fprint(s.out, b.String())
}

// End erases the frame and shows the cursor again.
func (s *Screen) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eraseLocked()
	if s.file != nil {
		fmt.Fprint(s.out, showCursor)
	}
}

func (s *Screen) eraseLocked() {
	if s.drawn > 0 {
		fmt.Fprintf(s.out, "\x1b[%dA\r%s", s.drawn, clearBelow)
		s.drawn = 0
	}
}
