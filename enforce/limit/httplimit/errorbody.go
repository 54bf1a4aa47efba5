package httplimit

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// errorBytesMax is several times the size of the longest errors, which are Google's.
	errorBytesMax = 16 << 10
	// errorBodyWait is how long a response is held back for its body, which normally arrives with the headers.
	errorBodyWait = 250 * time.Millisecond
)

// peekError returns the start of a response's body, decompressed, or nil if it does not arrive in time.
// The caller of the Transport can still read the entire body, with any error that ended it.
func peekError(response *http.Response) []byte {
	if response.Body == nil { // http.Client tolerates that from a RoundTripper
		return nil
	}
	body := &peekedBody{ReadCloser: response.Body, done: make(chan struct{})}
	response.Body = body
	go body.readStart()
	select {
	case <-body.done:
	case <-time.After(errorBodyWait):
		body.late.Store(true)
		return nil
	}
	if !strings.EqualFold(response.Header.Get("Content-Encoding"), "gzip") {
		return body.start
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(body.start))
	if err != nil {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(unzipped, errorBytesMax))
	return text
}

// peekedBody is a body whose start another goroutine reads. Close ends that goroutine's Read.
type peekedBody struct {
	io.ReadCloser
	late  atomic.Bool   // no more is read ahead
	done  chan struct{} // closed once start and err are set
	start []byte
	err   error
}

func (b *peekedBody) readStart() {
	defer close(b.done)
	buffer, n := make([]byte, errorBytesMax), 0
	for n < len(buffer) && b.err == nil && !b.late.Load() {
		var more int
		more, b.err = b.ReadCloser.Read(buffer[n:])
		n += more
	}
	b.start = buffer[:n]
}

func (b *peekedBody) Read(p []byte) (int, error) {
	<-b.done
	switch {
	case len(b.start) > 0:
		n := copy(p, b.start)
		b.start = b.start[n:]
		return n, nil
	case b.err != nil:
		return 0, b.err
	}
	return b.ReadCloser.Read(p)
}
