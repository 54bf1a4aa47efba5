package gate_test

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tlsfiles"
)

// busySockets is a listener whose connections count their writes, which wait while busy is held.
type busySockets struct {
	net.Listener
	busy   sync.Mutex
	writes atomic.Int64
}

type busySocket struct {
	net.Conn
	of *busySockets
}

func (l *busySockets) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return busySocket{c, l}, err
}

func (c busySocket) Write(p []byte) (int, error) {
	c.of.busy.Lock()
	c.of.writes.Add(1)
	c.of.busy.Unlock()
	return c.Conn.Write(p)
}

func TestHTTP2FramesThatAreReadyTogetherShareAWrite(t *testing.T) {
	const frames = 50
	files, pool := certificate(t)
	for scheme, files := range map[string]*tlsfiles.Config{"http": nil, "https": files} {
		t.Run(scheme, func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			sockets := &busySockets{Listener: ln}
			srv, err := newServer(t, gate.Config{TLS: files}, likeGate{http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				sockets.busy.Lock()
				defer sockets.busy.Unlock()
				sockets.writes.Store(0)
				for range frames {
					io.WriteString(w, "x")
					w.(http.Flusher).Flush()
				}
			})})
			if err != nil {
				t.Fatal(err)
			}
			go srv.Serve(sockets)
			defer srv.Close()
			transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP2(true)
			transport.Protocols.SetUnencryptedHTTP2(true)
			defer transport.CloseIdleConnections()
			res, err := (&http.Client{Transport: transport, Timeout: 30 * time.Second}).Get(scheme + "://" + ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(res.Body)
			if n := sockets.writes.Load(); string(body) != strings.Repeat("x", frames) || err != nil || n > frames/5 {
				t.Errorf("got %q, %v in %d writes, want %d bytes in a few", body, err, n, frames)
			}
		})
	}
}
