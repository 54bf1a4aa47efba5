package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/memnet"
)

// network connects a proxy's own transports to one backend, in virtual time.
type network struct {
	t         *testing.T
	listener  *memnet.Listener
	near, far *memnet.Endpoint
	roots     *x509.CertPool
	// full reports whether an address drops new connections, as it does with a full accept queue.
	full  func(hostPort string) bool
	alias string // another address of the backend
	dials atomic.Int64
	// accepts, if set, wraps the backend's listener.
	accepts func(net.Listener) net.Listener
	// offers1 counts the handshakes that offered only HTTP/1.1.
	offers1 atomic.Int64

	mu    sync.Mutex
	conns []*droppable
}

const backendAddress = "127.0.0.1:443"

func newNetwork(t *testing.T, roundTrip time.Duration) *network {
	links := memnet.New(1)
	links.SetLinks(func(_, _ string) memnet.Link { return memnet.Link{Delay: roundTrip / 2} })
	n := &network{
		t: t, listener: memnet.NewListener(memnet.Unlimited), near: links.Attach("127.0.0.2:1"), far: links.Attach(backendAddress),
		roots: x509.NewCertPool(), full: func(string) bool { return false },
	}
	go func() {
		for {
			select {
			case c := <-n.far.StreamCh():
				go n.listener.Offer(t.Context(), c)
			case <-t.Context().Done():
				return
			}
		}
	}()
	t.Cleanup(func() {
		n.mu.Lock()
		for _, c := range n.conns {
			c.Close()
		}
		n.mu.Unlock()
		<-time.After(time.Minute) // the goroutines of the connections end
	})
	return n
}

func (n *network) dial(_ context.Context, _, hostPort string) (net.Conn, error) {
	for giveUp := time.Now().Add(dialTimeout); n.full(hostPort); <-time.After(time.Second) {
		if !time.Now().Before(giveUp) {
			return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
		}
	}
	if hostPort == n.alias {
		hostPort = backendAddress
	}
	c, err := n.near.DialTimeout(hostPort, dialTimeout)
	if err != nil {
		return nil, err
	}
	n.dials.Add(1)
	n.mu.Lock()
	defer n.mu.Unlock()
	d := &droppable{Conn: c}
	n.conns = append(n.conns, d)
	return d, nil
}

func (n *network) http2Dials() int64 { return n.dials.Load() - n.offers1.Load() }

// dropOpen imitates a firewall that loses the state of all open connections.
func (n *network) dropOpen() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		c.dropped.Store(true)
	}
}

type droppable struct {
	net.Conn
	dropped atomic.Bool
	taken   atomic.Int64 // the bytes that the proxy has read
}

func (c *droppable) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.taken.Add(int64(n))
	return n, err
}

// Write never fails, because TCP reports a closed peer only after a round trip.
func (c *droppable) Write(p []byte) (int, error) {
	if !c.dropped.Load() {
		c.Conn.Write(p)
	}
	return len(p), nil
}

// protocol is a way to reach a backend.
type protocol struct {
	name, scheme string
	http1, http2 bool
	announced    []string // in the TLS handshake
}

var (
	overTLS1 = protocol{"HTTP/1.1 with TLS", "https", true, false, []string{"http/1.1"}}
	overTLS2 = protocol{"HTTP/2 with TLS", "https", false, true, []string{"h2"}}
	overBoth = protocol{"both with TLS", "https", true, true, []string{"h2", "http/1.1"}}
	overH2C  = protocol{"HTTP/2 without TLS", "h2c", false, true, nil}
)

// testCertificate is valid for backendAddress.
var testCertificate = sync.OnceValue(func() tls.Certificate {
	s := &httptest.Server{Listener: memnet.NewListener(memnet.Unlimited), Config: &http.Server{}}
	s.StartTLS()
	defer s.Close()
	return s.TLS.Certificates[0]
})

// serve starts the backend.
func (n *network) serve(p protocol, server *http.Server) {
	server.ErrorLog, server.Protocols = log.New(io.Discard, "", 0), new(http.Protocols)
	server.Protocols.SetHTTP1(p.http1)
	server.Protocols.SetHTTP2(p.http2)
	server.Protocols.SetUnencryptedHTTP2(p.scheme == "h2c")
	var listener net.Listener = n.listener
	if n.accepts != nil {
		listener = n.accepts(listener)
	}
	if p.scheme == "https" {
		certificate := testCertificate()
		n.roots.AddCert(certificate.Leaf)
		listener = tls.NewListener(listener, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			config := &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: p.announced}
			if slices.Contains(hello.SupportedProtos, "h2") {
				return config, nil
			}
			n.offers1.Add(1)
			if slices.Contains(p.announced, "strict") {
				config.NextProtos = []string{"strict"} // crypto/tls tolerates http/1.1 at a server that announces h2
			}
			return config, nil
		}})
	}
	go server.Serve(listener)
	n.t.Cleanup(func() { server.Close() })
}

// proxy returns a proxy for the given addresses, with the defaults of a listener.
func (n *network) proxy(scheme string, addresses ...string) *Proxy {
	cfg := Config{Retries: 1, ResponseTimeout: time.Minute}
	for _, address := range addresses {
		cfg.Backends = append(cfg.Backends, Backend{URL: &url.URL{Scheme: scheme, Host: address}})
	}
	began := time.Now()
	p := New(Deps{Now: func() int64 { return int64(time.Hour + time.Since(began)) }, dial: n.dial, roots: n.roots}).Renew(cfg, slog.New(slog.DiscardHandler))
	n.t.Cleanup(p.Close)
	return p
}

// forwardAll is the handler of a listener without limits.
func forwardAll(p *Proxy, call Call) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var f match.Request
		f.Read(r, &match.Trust{})
		x := p.Prepare(w, r, &f, call)
		defer x.End()
		_, problem := x.Send()
		if problem == nil {
			x.Response.Head()
			problem = x.Response.Relay(nil)
		}
		if problem != nil {
			w.WriteHeader(problem.Status)
		}
	}
}

// fetchStatus sends a GET, or a POST if there is a body.
func fetchStatus(h http.Handler, body string) int {
	r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
	if body != "" {
		r = httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	}
	h.ServeHTTP(w, r)
	return w.Code
}

func readsBody(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) }
