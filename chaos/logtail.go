package chaos

import (
	"fmt"
	"strings"
)

// maxLogLines is the number of log lines that a LogTail keeps. A run of complete nodes logs
// millions of lines.
const maxLogLines = 400

// LogTail keeps the last lines of a run's log. The zero value is empty.
type LogTail struct {
	lines   []string
	dropped int
}

// Add appends a line.
func (s *LogTail) Add(line string) {
	if s.lines = append(s.lines, line+"\n"); len(s.lines) > maxLogLines {
		s.lines, s.dropped = s.lines[1:], s.dropped+1
	}
}

// String returns the lines.
func (s *LogTail) String() string {
	if s.dropped > 0 {
		return fmt.Sprintf("... %d lines\n%s", s.dropped, strings.Join(s.lines, ""))
	}
	return strings.Join(s.lines, "")
}

// Format returns a schedule as text, one element a line.
func Format[T fmt.Stringer](schedule []T) string {
	var b strings.Builder
	for _, x := range schedule {
		fmt.Fprintln(&b, x)
	}
	return b.String()
}
