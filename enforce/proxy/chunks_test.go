package proxy

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// flushCounter is a client that counts the packets of a response, apart from the last.
type flushCounter struct {
	*httptest.ResponseRecorder
	flushes int
}

func (c *flushCounter) Flush() { c.flushes++ }

func TestChunksAreFlushedOnlyIfMoreAreToCome(t *testing.T) {
	const head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	for _, tc := range []struct {
		name, first, later string
		want               int
	}{
		{"whole", head + "1\r\na\r\n1\r\nb\r\n0\r\n\r\n", "", 0},
		{"streamed", head + "1\r\na\r\n", "1\r\nb\r\n0\r\n\r\n", 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, time.Millisecond)
			go func() {
				c, _ := n.listener.Accept()
				http.ReadRequest(bufio.NewReader(c))
				io.WriteString(c, tc.first)
				<-time.After(time.Second)
				io.WriteString(c, tc.later)
			}()
			w := &flushCounter{ResponseRecorder: httptest.NewRecorder()}
			forwardAll(n.proxy("http", backendAddress), Call{})(w, httptest.NewRequest(http.MethodGet, "/", nil))
			if w.Body.String() != "ab" || w.flushes != tc.want {
				t.Errorf("%s: %q with %d flushes, want %d", tc.name, w.Body, w.flushes, tc.want)
			}
		})
	}
}
