//go:build unix

package httpclient

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// secureRig is a rig with TLS. Its backend sends a session ticket after each handshake, as most servers do.
// secured receives the backend's end of each connection, once that ticket has been sent.
func secureRig(t *testing.T) (g *rig, secured <-chan *tls.Conn) {
	s := httptest.NewTLSServer(nil)
	s.Close()
	conns := make(chan *tls.Conn, 8)
	g = newRig(t, Config{Handshake: func(ctx context.Context, c net.Conn) (*tls.Conn, error) {
		far := tls.Server((<-g.dialed).UnixConn, &tls.Config{Certificates: s.TLS.Certificates})
		t.Cleanup(func() { far.Close() })
		go func() {
			far.Handshake()
			conns <- far
		}()
		config := s.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		config.ServerName, config.ClientSessionCache = "example.com", tls.NewLRUClientSessionCache(1)
		near := tls.Client(c, config)
		return near, near.HandshakeContext(ctx)
	}})
	return g, conns
}

func respondOver(t *testing.T, c net.Conn, records ...string) {
	t.Helper()
	if _, err := http.ReadRequest(bufio.NewReader(c)); err != nil {
		t.Fatal(err)
	}
	for _, record := range records {
		io.WriteString(c, record)
	}
}

func TestASessionTicketIsNoSurplus(t *testing.T) {
	g, secured := secureRig(t)
	c, err := g.pool.open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	far := await(t, "handshake", secured)
	g.pool.put(c)
	done := g.start("GET")
	respondOver(t, far, okWith("a"))
	g.wantBody(done, "a")
}

func TestSurplusBytesInTLSReachNoRequest(t *testing.T) {
	for name, send := range map[string]func(far *tls.Conn, received func()){
		"in the next record": func(far *tls.Conn, received func()) {
			respondOver(t, far, okWith("a"), okWith("foreign"))
			received()
		},
		"while idle": func(far *tls.Conn, received func()) {
			respondOver(t, far, okWith("a"))
			received()
			io.WriteString(far, okWith("foreign"))
		},
		"closed": func(far *tls.Conn, received func()) {
			respondOver(t, far, okWith("a"))
			received()
			far.CloseWrite()
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, secured := secureRig(t)
			done := g.start("GET")
			send(await(t, "handshake", secured), func() { g.wantBody(done, "a") })
			done = g.start("POST")
			respondOver(t, await(t, "new connection", secured), okWith("own"))
			g.wantBody(done, "own")
		})
	}
}

func TestWhatABackendToleratesShrinksWhenItClosesSooner(t *testing.T) {
	g, secured := secureRig(t)
	done := g.start("GET")
	far := await(t, "handshake", secured)
	respondOver(t, far, okWith("a"))
	g.wantBody(done, "a")
	fitsAfterSweepAt := func(idle time.Duration) bool {
		g.pool.mu.Lock()
		for _, c := range g.pool.idle {
			c.idleSince = time.Now().Add(-idle)
		}
		g.pool.mu.Unlock()
		g.pool.sweep()
		g.pool.mu.Lock()
		defer g.pool.mu.Unlock()
		return g.pool.fitLocked(5*time.Second, false)
	}
	if fitsAfterSweepAt(6*time.Second) || !fitsAfterSweepAt(time.Minute) {
		t.Error("a POST must use an idle connection only well within the time that the backend has left one open")
	}
	far.Close()
	if fitsAfterSweepAt(5 * time.Second) {
		t.Error("a POST may meet the backend's new timeout")
	}
}

func TestAFullPoolOfOldConnectionsMakesRoomForNewOnes(t *testing.T) {
	g, secured := secureRig(t)
	g.pool.idleMax = 1
	done := g.start("POST")
	respondOver(t, await(t, "handshake", secured), okWith("old"))
	g.wantBody(done, "old")
	g.pool.mu.Lock()
	g.pool.idle[0].idleSince = time.Now().Add(-time.Minute)
	g.pool.mu.Unlock()

	done = g.start("POST")
	far := await(t, "new connection", secured)
	respondOver(t, far, okWith("new"))
	g.wantBody(done, "new")
	done = g.start("GET")
	respondOver(t, far, okWith("reused"))
	g.wantBody(done, "reused")
}
