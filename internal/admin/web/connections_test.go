package web

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// hold opens a connection, sends text and keeps the connection open.
func hold(t *testing.T, s *Server, text string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_, _ = io.WriteString(c, text) // the server may close it at any time
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	return c
}

func TestProbesAnswerHoweverManyClientsKeepAConnection(t *testing.T) {
	const token = "Host: x\r\nAuthorization: Bearer t\r\n"
	for name, text := range map[string]string{
		"silent":            "",
		"kept alive":        "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n",
		"unfinished header": "GET /metrics HTTP/1.1\r\n",
		"unfinished body":   "POST /v1/correct HTTP/1.1\r\n" + token + "Content-Length: 100\r\n\r\n{",
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, Config{Tokens: Tokens{Admin: []string{"t"}}}, &scripted{scene: fiveCities()})
			stream := bufio.NewReader(hold(t, s, "GET /v1/events HTTP/1.1\r\n"+token+"\r\n"))
			events, err := http.ReadResponse(stream, nil)
			if err != nil {
				t.Fatal(err)
			}
			for range connectionsMax + 50 {
				hold(t, s, text)
			}
			probe := hold(t, s, "GET /healthz HTTP/1.0\r\n\r\n")
			_ = probe.SetReadDeadline(time.Now().Add(headerTimeout - time.Second)) // expires before a server timeout could free a connection
			if got, err := io.ReadAll(probe); !strings.Contains(string(got), " 200 ") {
				t.Errorf("the probe got %q, %v", got, err)
			}
			s.conns.mu.Lock()
			open := len(s.conns.elements)
			s.conns.mu.Unlock()
			if open > connectionsMax {
				t.Errorf("%d connections are open", open)
			}
			_ = s.SetTokens(Tokens{Admin: []string{"other"}})
			if _, err := io.Copy(io.Discard, events.Body); err != nil {
				t.Errorf("want the stream to last until its token is removed, and to end in order: %v", err)
			}
		})
	}
}

func TestWithoutTokensAnotherUserOnlyReadsAndIsToldWhoMayChange(t *testing.T) {
	g := newGuard(&Config{}, address{host: "127.0.0.1"})
	for _, isOwner := range []bool{true, false} {
		ctx := context.WithValue(t.Context(), connKey{}, &callerConn{isOwner: func() bool { return isOwner }})
		for s, changes := range map[scope]bool{private: false, changesKey: true, privileged: true} {
			got := g.check(httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1/", nil), s)
			if refused := changes && !isOwner; (got != nil) != refused || refused && !strings.Contains(got.text, "only the node's user and root") {
				t.Errorf("scope %d, for the node's user: %t: got %+v", s, isOwner, got)
			}
		}
	}
}

func TestAReadTokenShowsEverythingAndChangesNothing(t *testing.T) {
	s := serve(t, Config{Tokens: Tokens{Admin: []string{"a"}, Read: []string{"r1", "r2"}}, Gatherer: prometheus.NewRegistry()}, &scripted{scene: fiveCities()})
	for _, rt := range s.routes() {
		resp, _ := call(t, s, rt.method, concrete(rt.path), "Authorization: Bearer r2")
		refused := rt.method == http.MethodPost && rt.path != "/v1/keys/show" && rt.path != "/v1/keys/usage" && rt.path != "/v1/keys/usage.csv" ||
			strings.Contains(rt.path, "pprof") || rt.path == "/v1/snapshot"
		if resp.StatusCode == http.StatusUnauthorized || refused != (resp.StatusCode == http.StatusForbidden) {
			t.Errorf("%s %s: got %d, want refused %v", rt.method, rt.path, resp.StatusCode, refused)
		}
	}
}

func TestTokensOverlapAndAnOpenAddressKeepsOne(t *testing.T) {
	s := serve(t, Config{Listen: "0.0.0.0:0", Tokens: Tokens{Admin: []string{"old"}}}, &scripted{scene: fiveCities()})
	for _, step := range []struct {
		set, valid string
	}{{"old new", "old new"}, {"new", "new"}, {"", "new"}} {
		if err := s.SetTokens(Tokens{Admin: strings.Fields(step.set)}); (err != nil) != (step.set == "") {
			t.Errorf("%q: got %v", step.set, err)
		}
		for _, token := range []string{"old", "new"} {
			resp, _ := call(t, s, http.MethodPost, "/v1/freeze", "Authorization: Bearer "+token)
			if got := resp.StatusCode == http.StatusOK; got != strings.Contains(step.valid, token) {
				t.Errorf("after %q, %s is valid: %v", step.set, token, got)
			}
		}
	}
}
