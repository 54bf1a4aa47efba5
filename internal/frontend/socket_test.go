package frontend

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

type plain struct{ *http.Server }

func (plain) ReloadTLS() error { return nil }

// Clients that connect while a server is being replaced wait briefly. None is refused, and none
// reaches a stopped server.
func TestNoConnectionIsRefusedWhileServersAreReplaced(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serve := func(i int) server {
		return plain{&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, i) })}}
	}
	ctx, end := context.WithCancel(context.Background())
	var parts, drains sync.WaitGroup
	start := func(f func(context.Context) error) {
		parts.Go(func() {
			if err := f(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	s := &socket{name: "test", listener: l, lease: newServerLease(l, serve(0))}
	start(s.lease.run)

	fresh := func() *http.Client { // a connection for each request
		return &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
	}
	over := make(chan struct{})
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			client := fresh()
			for {
				select {
				case <-over:
					return
				default:
				}
				resp, err := client.Get("http://" + l.Addr().String())
				if err != nil {
					t.Errorf("a request had no answer: %v", err)
					return
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
		})
	}
	for i := range 40 {
		// Use a longer grace than handoverGrace, because a busy machine can stall a client for
		// longer than that.
		drain := s.replaceServer(serve(i+1), 3*time.Second, start)
		drains.Go(func() {
			if drain(ctx) {
				t.Error("requests were cut off")
			}
		})
		resp, err := fresh().Get("http://" + l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if string(body) != fmt.Sprint(i+1) {
			t.Errorf("server %s answers after server %d came", body, i+1)
		}
	}
	close(over)
	clients.Wait()
	drains.Wait()
	s.stopAccepting()
	end()
	parts.Wait()
	if err := s.close(); err != nil {
		t.Errorf("closed again: %v", err)
	}
}
