// Package textfile reads the text files that users give to Subak.
//
// A file is UTF-8, unless its byte order mark says UTF-16. Invalid UTF-8 is passed on, so that the file's
// parser can report it where it matters. Lines end in \n, and their numbers stay as an editor shows them.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text of r as UTF-8.
func Decode(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Error says what is wrong with a file, and how to fix it.
type Error struct{ What, Fix string }

func (e *Error) Error() string { return e.What + "; fix: " + e.Fix }

// ReadFile is [Read] for a named file. Every error names the file.
func ReadFile(name string, maxBytes int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, maxBytes)
	if _, ok := errors.AsType[*Error](err); ok {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return text, err
}

// Read returns the text of r, with \n between lines. The error is an [*Error] or
// that of r.
func Read(r io.Reader, maxBytes int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(maxBytes)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxBytes {
		return nil, &Error{"the file is larger than " + size(maxBytes), "check that it is the right file, or shorten it"}
	}
	text := make([]byte, 0, len(data))
	for lines := NewLines(bytes.NewReader(data), 2*maxBytes); ; { // UTF-16 may grow
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return text, nil
		}
		if err != nil {
			return nil, err
		}
		text = append(text, line...)
	}
}

func size(n int) string {
	if n%(1<<20) == 0 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d KiB", n>>10)
}

// Lines reads a text of any length, one line at a time.
type Lines struct {
	scanner  *bufio.Scanner
	maxBytes int
	count    int
	line     []byte
}

// NewLines reads lines of up to maxBytes each.
func NewLines(r io.Reader, maxBytes int) *Lines {
	l := &Lines{scanner: bufio.NewScanner(Decode(r)), maxBytes: maxBytes}
	l.scanner.Buffer(nil, maxBytes+len("\r\n"))
	l.scanner.Split(splitLine)
	return l
}

// Next returns the next line, which is valid until the next call. It ends in \n if
// it had any line end. After the last line the error is [io.EOF].
func (l *Lines) Next() ([]byte, error) {
	l.count++
	if !l.scanner.Scan() {
		return nil, l.end()
	}
	raw := l.scanner.Bytes()
	text := bytes.TrimRight(raw, "\r\n")
	ended := len(text) < len(raw)
	// Concatenated files have byte order marks on later lines too, and the Windows copy command
	// appends Ctrl-Z.
	text = bytes.TrimSuffix(bytes.TrimPrefix(text, []byte("\ufeff")), []byte("\x1a"))
	l.line = append(l.line[:0], text...)
	if ended {
		l.line = append(l.line, '\n')
	}
	return l.line, nil
}

func (l *Lines) end() error {
	switch err := l.scanner.Err(); {
	case err == nil:
		return io.EOF
	case errors.Is(err, bufio.ErrTooLong):
		return &Error{fmt.Sprintf("line %d is longer than %s", l.count, size(l.maxBytes)), "check that it is the right file"}
	default:
		return err
	}
}

// splitLine cuts after \n, \r\n or \r.
func splitLine(data []byte, atEOF bool) (advance int, line []byte, err error) {
	i := bytes.IndexAny(data, "\r\n")
	switch {
	case i < 0 && atEOF && len(data) > 0:
		return len(data), data, nil
	case i < 0, !atEOF && i == len(data)-1 && data[i] == '\r':
		return 0, nil, nil
	case bytes.HasPrefix(data[i:], []byte("\r\n")):
		i++
	}
	return i + 1, data[:i+1], nil
}
