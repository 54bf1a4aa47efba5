package charging

import (
	"compress/gzip"
	"errors"
	"io"
	"iter"
	"strings"
)

// inflatedMax limits how many bytes of one response are decompressed.
const inflatedMax = 256 << 20

// inflater decompresses a copy of a body that is written to it in chunks. gzip.Reader pulls its
// input, so it runs in a coroutine that pauses whenever the input is exhausted.
type inflater struct {
	input  []byte
	pause  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
	err    error
}

// newInflater returns a decompressor for a response, or nil unless the encoding is gzip. That is
// the only compression that the gate accepts from a backend.
func newInflater(encoding string, emit func([]byte)) *inflater {
	if !strings.EqualFold(encoding, "gzip") {
		return nil
	}
	f := &inflater{}
	f.resume, f.stop = iter.Pull(func(pause func(struct{}) bool) {
		f.pause = pause
		var plain *gzip.Reader
		plain, f.err = gzip.NewReader(f)
		buf := make([]byte, 4096)
		for size, n := 0, 0; f.err == nil && size < inflatedMax; size += n {
			n, f.err = plain.Read(buf)
			emit(buf[:n])
		}
	})
	return f
}

func (f *inflater) Read(p []byte) (int, error) {
	for len(f.input) == 0 {
		if !f.pause(struct{}{}) {
			return 0, io.EOF
		}
	}
	n := copy(p, f.input)
	f.input = f.input[n:]
	return n, nil
}

func (f *inflater) write(p []byte) {
	f.input = p
	f.resume()
}

// close emits the remaining output, and reports whether the entire body was decompressed.
func (f *inflater) close() bool {
	f.stop()
	return errors.Is(f.err, io.EOF)
}

// acceptsGzip reports whether Accept-Encoding lists gzip with a weight above 0.
func acceptsGzip(lines []string) bool {
	for entry := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		name, weight, weighted := strings.Cut(entry, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			return !weighted || strings.ContainsAny(weight, "123456789")
		}
	}
	return false
}
