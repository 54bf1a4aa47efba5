package gate_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

// Requests with a body use net/http's transport. Many run at once, so that some wait for a
// connection at the moment when one becomes free.
func TestNoUploadGetsBytesThatFollowedAnotherResponse(t *testing.T) {
	const clients, requests, head = 32, 20, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nX-For: %s\r\n\r\n"
	backend := origin(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, head+head, r.URL.Path, "nobody")
		conn.Read(make([]byte, 1))
	})
	g := newFixture(t, 1e6, 1e6).gate(gate.Config{Backends: to(backend)})
	var own, foreign atomic.Int64
	var running sync.WaitGroup
	for client := range clients {
		running.Go(func() {
			for i := range requests {
				w, path := httptest.NewRecorder(), fmt.Sprintf("/%d/%d", client, i)
				g.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, strings.NewReader("x")))
				if w.Header().Get("X-For") == path {
					own.Add(1)
				} else if w.Code != http.StatusBadGateway {
					foreign.Add(1)
				}
			}
		})
	}
	running.Wait()
	if foreign.Load() > 0 || own.Load() == 0 {
		t.Errorf("%d requests got their own response, and %d another", own.Load(), foreign.Load())
	}
}
