package httpserver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sendAndStay sends pieces and keeps the connection open. It returns the server's output once the
// server is blocked. It must run in a synctest bubble.
func sendAndStay(t *testing.T, fast bool, pieces ...string) string {
	cfg := Config{HeaderBytes: 1000, HeaderTimeout: time.Minute, IdleTimeout: time.Minute, WriteStall: time.Minute}
	s, err := New(cfg, onPath(fast, echoRequest), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	client, server := net.Pipe()
	l := &scripts{conns: make(chan net.Conn, 1)}
	l.over, l.close = context.WithCancel(context.Background())
	l.conns <- server
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		s.Close()
		time.Sleep(time.Minute) // for a server that lingers after a refusal
	})
	go func() {
		for _, p := range pieces {
			_, _ = io.WriteString(client, p) // the server may refuse before the end
		}
	}()
	var said strings.Builder
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(&said, client) // ends with the connection
	}()
	synctest.Wait()
	_ = client.Close()
	<-read
	return said.String()
}

func TestTheFastPathWaitsOnlyWhereNetHTTPWaits(t *testing.T) {
	unfinished := []string{
		"GET / HTTP/1.1\nHost: a\n\n",
		"GET / HTTP/1.1\r\nHost: a\r\n\n",
		"GET / HTTP/1.1\r\nHost: a\n\r\n",
		"GET / HTTP/1.1\nHost: a\r\n",
		"\nGET / HTTP/1.1\nHost: a\n\n",
		"\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /\r\n",
		"nonsense\r\n",
		"GET /%zz HTTP/1.1\r\n",
		"GET / HTTP/1.1\r\nno colon\r\nHost: a\r\n",
		"GET / HTTP/1.1\r\nHost: a\r\n folded\r\n",
		"GET / HTTP/1.1\r\nContent-Length: x\r\n",
		"GET / HTTP/1.1\r\nX: " + strings.Repeat("x", 6000),
	}
	status := func(answer string) string { return answer[:min(len(answer), len("HTTP/1.1 200"))] }
	for _, head := range unfinished {
		for name, pieces := range map[string][]string{"whole": {head}, "in halves": {head[:len(head)/2], head[len(head)/2:]}, "by bytes": strings.Split(head, "")} {
			synctest.Test(t, func(t *testing.T) {
				got, want := status(sendAndStay(t, true, pieces...)), status(sendAndStay(t, false, pieces...))
				if got != want || want == "" {
					t.Errorf("%.60q, %s: the fast path says %q, and net/http %q; want the same answer", head, name, got, want)
				}
			})
		}
	}
}

func TestAHeadInAFewPiecesStaysOnTheFastPath(t *testing.T) {
	head := heads[1]
	for cut := 1; cut < len(head)-1; cut++ {
		synctest.Test(t, func(t *testing.T) {
			before := fastResponses.Load()
			said := sendAndStay(t, true, head[:cut], head[cut:cut+1], head[cut+1:])
			if n := fastResponses.Load() - before; n != 1 || !strings.HasPrefix(said, "HTTP/1.1 200") {
				t.Errorf("cut at %d: %d answers by the fast path: %q", cut, n, said)
			}
		})
	}
}
