//go:build slow

package gate_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

// curl repeats a request if a reused connection closes without a byte of the response.
func TestCurlDoesNotRepeatAPostWhoseBackendDiedInItsResponse(t *testing.T) {
	const partialFile, http2Stream = 18, 92 // exit codes of curl
	for _, c := range []struct {
		name   string
		secure bool
		flags  []string
		exit   int
	}{
		{"HTTP/1.1", false, []string{"--http1.1"}, partialFile},
		{"HTTP/1.1 in chunks", false, []string{"--http1.1", "-H", "Transfer-Encoding: chunked"}, partialFile},
		{"HTTP/1.1 over TLS", true, []string{"--http1.1"}, partialFile},
		{"HTTP/2", true, []string{"--http2"}, http2Stream},
	} {
		for _, arrived := range []string{"", "123456789"} {
			t.Run(fmt.Sprintf("%s, %d bytes", c.name, len(arrived)), func(t *testing.T) {
				var orders atomic.Int64
				cfg := gate.Config{Backends: to(origin(t, func(w http.ResponseWriter, r *http.Request) {
					io.Copy(io.Discard, r.Body)
					if r.URL.Path != "/order" {
						return
					}
					orders.Add(1)
					w.Header().Set("Content-Length", "100")
					w.WriteHeader(http.StatusCreated)
					io.WriteString(w, arrived)
					w.(http.Flusher).Flush()
					panic(http.ErrAbortHandler)
				}))}
				if c.secure {
					cfg.TLS, _ = certificate(t)
				}
				u, _ := serveWith(t, cfg, newFixture(t, 10, 10).gate(cfg))
				args := append([]string{"-q", "-sik", "--noproxy", "*", "-d", "x", u.String() + "/first", u.String() + "/order"}, c.flags...)
				out, err := exec.Command("curl", args...).Output()
				if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != c.exit {
					t.Errorf("curl: %v, want exit status %d", err, c.exit)
				}
				if orders.Load() != 1 {
					t.Errorf("the backend has processed the order %d times", orders.Load())
				}
				// curl may discard the part of an HTTP/2 stream that arrives together with its reset.
				if c.exit == partialFile && (!strings.Contains(string(out), " 201") || !strings.HasSuffix(string(out), "\r\n\r\n"+arrived)) {
					t.Errorf("curl has received %q", out)
				}
			})
		}
	}
}
