package limitapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

// finishing reports each request that its handler has completed.
type finishing struct {
	*Handler
	done chan struct{}
}

func (f finishing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.Handler.ServeHTTP(w, r)
	f.done <- struct{}{}
}

// The server starts only after the caller has acted, like a process that resumes from a pause.
func TestAfterAPauseACallCountsOnlyIfItsCallerCanReadTheResponse(t *testing.T) {
	halfClose := func(c net.Conn) error { return httpserver.CloseWrite(c) }
	for _, c := range []struct {
		name  string
		pause time.Duration
		act   func(net.Conn) error
		want  int64
	}{
		{"the caller has given up", 3 * time.Second, net.Conn.Close, 0},
		{"the caller still waits", 3 * time.Second, func(net.Conn) error { return nil }, 1},
		{"the caller has closed only its sending half", 3 * time.Second, halfClose, 1},
		{"without a pause, the caller ignores the response", 0, net.Conn.Close, 1},
	} {
		for network, address := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
			keys := keylimittest.New(t, true)
			n := newTestNode(t, keys.Limits().Counter)
			handler := finishing{n.Handler, make(chan struct{}, 1)}
			server, _ := httpserver.New(httpserver.Config{HeaderBytes: 4096, HeaderTimeout: time.Minute, IdleTimeout: time.Minute}, handler, slog.New(slog.DiscardHandler))
			ln, err := net.Listen(network, address)
			if err != nil {
				t.Fatal(err)
			}
			caller, err := net.Dial(network, ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			const body = `{"name":"sms","key":"k"}`
			fmt.Fprintf(caller, "POST /v1/limit HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
			c.act(caller)
			keys.Advance(c.pause)
			go server.Serve(ln)
			<-handler.done
			if res, err := http.ReadResponse(bufio.NewReader(caller), nil); err == nil {
				if text, err := io.ReadAll(res.Body); err != nil || res.StatusCode != http.StatusOK {
					t.Errorf("%s, %s: got %s %s, %v", c.name, network, res.Status, text, err)
				}
			}
			e := n.deps.Keys.Limits().Entries[2]
			charges, _ := e.AppendCharges(nil, e.Hash([]byte("k")), "", 1)
			keys.Limits().Inspect(context.Background(), charges)
			if 3-charges[0].Remaining != c.want && runtime.GOOS == "linux" {
				t.Errorf("%s, %s: %d counted, want %d", c.name, network, 3-charges[0].Remaining, c.want)
			}
			caller.Close()
			server.Close()
		}
	}
}
