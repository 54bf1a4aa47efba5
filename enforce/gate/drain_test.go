package gate_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
)

// pipeServer serves connections in memory, for virtual time.
type pipeServer struct {
	*httpserver.Server
	socket *pipes
}

func newPipeServer(t *testing.T, cfg gate.Config, h http.HandlerFunc) pipeServer {
	socket, srv := servePipesWith(t, cfg, h)
	return pipeServer{srv, socket}
}

// connect returns an unbuffered connection: a write returns when the server has read it.
func (s pipeServer) connect(t *testing.T) net.Conn {
	client, server := net.Pipe()
	if err := s.socket.Offer(t.Context(), server); err != nil {
		t.Error(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func TestARequestThatCrossesTheShutdownIsAnsweredAsTheLast(t *testing.T) {
	const post = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi"
	for name, tc := range map[string]struct {
		checks  bool
		request string
	}{"proxy": {false, post}, "plain check": {true, plainCheck}, "other check": {true, post}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newPipeServer(t, gate.Config{Check: gate.Check{Enabled: tc.checks}}, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "done") })
				kept, fresh, idle := s.connect(t), s.connect(t), s.connect(t)
				for _, c := range []net.Conn{kept, idle} {
					io.WriteString(c, tc.request)
					c.Read(make([]byte, 1000))
				}
				synctest.Wait()
				began, done := time.Now(), make(chan error, 1)
				go func() { done <- s.Shutdown(context.Background()) }()
				time.Sleep(300 * time.Millisecond) // the network delay from another continent
				for _, c := range []net.Conn{kept, fresh} {
					io.WriteString(c, tc.request)
					b, _ := io.ReadAll(c)
					if got := string(b); !strings.HasPrefix(got, "HTTP/1.1 200 OK\r\n") || strings.Count(got, "\r\nConnection: close\r\n") != 1 || !strings.HasSuffix(got, "\r\n\r\ndone") {
						t.Errorf("got %q", got)
					}
				}
				if err := <-done; err != nil || time.Since(began) > time.Second {
					t.Errorf("with an idle connection, Shutdown returns %v after %v", err, time.Since(began))
				}
			})
		})
	}
}

func TestAWebSocketMayUseALongDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		binding := make(chan time.Time, 1)
		s := newPipeServer(t, gate.Config{}, func(w http.ResponseWriter, _ *http.Request) {
			c, _, _ := http.NewResponseController(w).Hijack()
			defer c.Close()
			<-c.(interface{ Draining() <-chan struct{} }).Draining()
			binding <- time.Now()
		})
		io.WriteString(s.connect(t), "GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
		synctest.Wait()
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err, after := s.Shutdown(ctx), (<-binding).Sub(began); err != nil || after != 52*time.Second {
			t.Errorf("the close frame came after %v, and Shutdown returns %v", after, err)
		}
	})
}
