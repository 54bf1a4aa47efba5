// Package textfile reads and normalizes the text files that users give to Subak.
//
// It removes byte order marks and a surrounding Markdown code fence, and converts Windows and old
// Mac line endings. Line numbers stay as an editor shows them. A file in another format, such as
// UTF-16 or a workbook, is rejected with an error that names the format. Other invalid UTF-8 is
// allowed, because it is harmless in a comment or a title.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// Error says why a file cannot be read as text.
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
	for lines := NewLines(bytes.NewReader(data), maxBytes); ; {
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
	in       *bufio.Reader
	scanner  *bufio.Scanner
	maxBytes int
	count    int
	line     []byte
}

// NewLines reads lines of up to maxBytes each.
func NewLines(r io.Reader, maxBytes int) *Lines {
	l := &Lines{in: bufio.NewReaderSize(r, 64<<10), maxBytes: maxBytes}
	l.scanner = bufio.NewScanner(l.in)
	l.scanner.Buffer(nil, maxBytes+len("\r\n"))
	l.scanner.Split(splitLine)
	return l
}

// Next returns the next line, which is valid until the next call. It ends in \n if
// it had any line end. After the last line the error is [io.EOF].
func (l *Lines) Next() ([]byte, error) {
	if l.count++; l.count == 1 {
		head, err := l.in.Peek(headBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if err := otherFormat(head); err != nil {
			return nil, err
		}
	}
	if !l.scanner.Scan() {
		return nil, l.end()
	}
	raw := l.scanner.Bytes()
	text := bytes.TrimRight(raw, "\r\n")
	ended := len(text) < len(raw)
	// Concatenated files have byte order marks on later lines too, and the Windows copy command
	// appends Ctrl-Z.
	text = bytes.TrimSuffix(bytes.TrimPrefix(text, []byte("\ufeff")), []byte("\x1a"))
	if bytes.HasPrefix(text, []byte("```")) && len(text) <= len("```plaintext") {
		text = nil
	}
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

// headBytes is the number of leading bytes used to detect a file's format.
const headBytes = 16

// otherFormat recognizes the files that people mistake for plain text.
func otherFormat(head []byte) error {
	const (
		asUTF8 = "save it as UTF-8 (in Excel: CSV UTF-8; in PowerShell: Set-Content -Encoding utf8)"
		asCSV  = "save the sheet as CSV, or unpack the archive"
	)
	for _, f := range []struct{ start, name, fix string }{
		{"\xff\xfe\x00\x00", "UTF-32 text", asUTF8},
		{"\x00\x00\xfe\xff", "UTF-32 text", asUTF8},
		{"\xff\xfe", "UTF-16 text", asUTF8},
		{"\xfe\xff", "UTF-16 text", asUTF8},
		{"PK\x03\x04", "a workbook (.xlsx, .ods) or a ZIP archive", asCSV},
		{"\xd0\xcf\x11\xe0", "an Office document (.xls, .doc)", "save it as CSV or plain text"},
		{"\x1f\x8b", "compressed with gzip", "unpack it with gunzip"},
		{`{\rtf`, "rich text (RTF)", "save it as plain text"},
		{"\x30\x82", "a binary certificate or key (DER, PKCS #12)", "convert it to PEM with openssl"},
		{"\x30\x81", "a binary certificate or key (DER, PKCS #12)", "convert it to PEM with openssl"},
	} {
		if bytes.HasPrefix(head, []byte(f.start)) {
			return &Error{"the file is " + f.name, f.fix}
		}
	}
	if bytes.IndexByte(head, 0) >= 0 {
		return &Error{"the file has zero bytes in it: it is binary, or UTF-16 text", asUTF8}
	}
	return nil
}
