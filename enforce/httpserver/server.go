// Package httpserver serves the connections of one listener: HTTP/1.1, HTTP/2 over TLS, and HTTP/2
// in clear text with prior knowledge. Package gate supplies the handler; this package knows nothing
// of rules or backends.
//
// Its API may change at any time.
//
// net/http parses the requests and calls the handler. Below it, each connection is wrapped to time
// out a client that stalls (conn.go), and in HTTP/1 to refuse ambiguous framing (framing.go) and to
// decide when a request ends (guarded.go). For a FastHandler, simple requests bypass
// net/http's server (fastpath.go). Partially received request heads share a bounded amount of
// memory (heads.go). A load balancer may supply the client's address (proxyprotocol.go).
// A client's connections may be limited (clients.go), and paused after too many refusals (pause.go,
// turns.go).
// The writes of HTTP/2 are combined (batch.go). Another listener may supply connections (adopt.go).
// shutdown.go has the order in which connections end.
//
// A Server is safe for concurrent use. Its goroutines end with Serve, except those of connections,
// which end with Shutdown or Close.
package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/base/fastpath"
	"github.com/subak-io/subak/internal/base/socket"
)

// Config describes a server. It has no defaults; the fields are those of gate.Limits.
type Config struct {
	Name                       string // labels the listener in metrics
	HeaderBytes                int
	Connections                int // 0 means no limit
	HeaderTimeout, IdleTimeout time.Duration
	WriteStall                 time.Duration    // 0 means no limit
	TLS                        *tlsfiles.Config // nil in clear text
	// KeepsBodies is set if the handler buffers request bodies, as for calls to a language model.
	// The handler may then leave a body unread until it has memory, so HTTP/2 needs larger windows
	// (streamWindow). Its responses are also expensive to produce, so a client's FIN may count as a
	// disconnect (silentProbes).
	KeepsBodies bool
	// ProxyProtocolFrom are the peers that must begin with a header of the PROXY protocol.
	ProxyProtocolFrom []netip.Prefix

	// Refusals is per second and connection. The handler reports them to [PauserOf]. 0 means no limit.
	Refusals float64
	// PauseMax is the longest pause. It must be well below the handler's timeouts, IdleTimeout and
	// the interval of pings, which keep running.
	PauseMax             time.Duration
	ConnectionsPerClient int // 0 means no limit
	// Proxies are the peers that are neither paused nor limited by ConnectionsPerClient.
	Proxies []netip.Prefix
}

// HeaderBytesMax is the largest Config.HeaderBytes.
const HeaderBytesMax = 16 << 20

// frameMax is the largest HTTP/2 frame accepted, and equals the protocol's default. With net/http's
// default, a client's nine-byte frame header could make the server allocate a megabyte.
const frameMax = 16 << 10

// Body bytes that a handler leaves unread count against the flow control window of the HTTP/2
// connection. That window must cover the windows of all streams, or requests that wait for memory
// would block the requests that could free it.
const streamsMax, streamWindow = 250, 128 << 10

// Server serves one listener: HTTP/1.1, HTTP/2 over TLS and HTTP/2 in clear text with prior
// knowledge. It enforces the limits of its Config, and refuses HTTP/1 whose framing is
// ambiguous before anything reads it.
type Server struct {
	cfg    Config
	http   *http.Server
	fast   FastHandler     // nil if net/http serves all requests
	files  *tlsfiles.Files // nil without TLS
	tls    *tls.Config     // nil without TLS
	log    *slog.Logger
	conns  *conns
	relay  relays
	pauses *pauses // nil without Config.Refusals

	refused, misframed, handshakes atomic.Int64

	leaving stage // first stage of shutdown: no connection is accepted, and each response closes its connection
	stopped stage // shutdown stage: no request is read; handshakes, idle connections and the TLS file watcher end
	ending  stage // shutdown stage: WebSockets receive a close frame
	closed  stage // last stage: the remaining requests are aborted
}

// New returns a server for h, and reads the TLS files.
func New(cfg Config, h http.Handler, log *slog.Logger) (*Server, error) {
	s := &Server{cfg: cfg, log: log, conns: newConns(), leaving: newStage(), stopped: newStage(), ending: newStage(), closed: newStage()}
	if fast, ok := h.(FastHandler); ok && fastpath.Enabled() {
		s.fast = fast
	}
	if cfg.Refusals > 0 {
		s.pauses = s.newPauses()
		context.AfterFunc(s.leaving, s.pauses.turns.close)
	}
	s.conns.heads.capacity = max(headsCapacity, minLargeHeads*int64(cfg.HeaderBytes))
	s.http = &http.Server{
		Handler:             withStack(h),
		ReadHeaderTimeout:   cfg.HeaderTimeout,
		IdleTimeout:         cfg.IdleTimeout,
		MaxHeaderBytes:      cfg.HeaderBytes,
		MaxHeaderValueCount: cfg.HeaderBytes, // only the size of a head is limited
		ErrorLog:            slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		Protocols:           new(http.Protocols),
		ConnState:           follow,
		ConnContext:         connContext,
		BaseContext:         s.baseContext,
	}
	// Pings detect a dead client while its streams are idle.
	s.http.HTTP2 = &http.HTTP2Config{SendPingTimeout: 30 * time.Second, PingTimeout: 15 * time.Second, MaxReadFrameSize: frameMax}
	h2 := s.http.HTTP2
	if cfg.KeepsBodies {
		h2.MaxConcurrentStreams = streamsMax
		h2.MaxReceiveBufferPerStream = streamWindow
		h2.MaxReceiveBufferPerConnection = streamsMax * streamWindow
	}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetHTTP2(true)
	s.http.Protocols.SetUnencryptedHTTP2(cfg.TLS == nil)
	if cfg.TLS != nil {
		files, err := tlsfiles.Open(*cfg.TLS, "h2", "http/1.1")
		if err != nil {
			return nil, fmt.Errorf("tls: %w", err)
		}
		s.files, s.tls = files, files.TLS()
	}
	return s, nil
}

// Serve accepts from ln until Shutdown or Close, and then returns
// http.ErrServerClosed. It may be called once.
func (s *Server) Serve(ln net.Listener) error {
	if s.files != nil {
		var watch sync.WaitGroup
		defer watch.Wait()
		serving, stop := context.WithCancel(s.stopped)
		defer stop()
		watch.Go(func() { s.files.Watch(serving, s.log) })
	}
	in := &intake{ln, s.accept, sync.OnceValue(ln.Close)}
	defer context.AfterFunc(s.leaving, func() { _ = in.Close() })() // net/http reports the error
	return s.http.Serve(in)
}

// intake is the listener that net/http accepts from.
type intake struct {
	net.Listener
	accept func(net.Listener) (net.Conn, error)
	close  func() error
}

func (in *intake) Accept() (net.Conn, error) { return in.accept(in.Listener) }
func (in *intake) Close() error              { return in.close() }

// accept counts, limits and wraps connections. Those that begin with the PROXY protocol, need
// a TLS handshake or take the fast path reach net/http later, through handOver.
func (s *Server) accept(ln net.Listener) (net.Conn, error) {
	for {
		raw, err := ln.Accept()
		if err != nil && s.leaving.Err() != nil {
			return nil, http.ErrServerClosed
		}
		if err != nil {
			return nil, err
		}
		raw, isRelayed := expectRelay(socket.DirectConn(raw), s.cfg.ProxyProtocolFrom)
		switch c := s.conns.track(raw, &s.cfg); {
		case c == nil:
			s.refused.Add(1)
			raw.Close()
		case !isRelayed && !s.admitClient(c):
		case s.files == nil && s.fast == nil && !isRelayed:
			return s.guard(newBatched(c)), nil
		default:
			go s.prepare(c)
		}
	}
}

// guard wraps an HTTP/1 connection for net/http.
func (s *Server) guard(c net.Conn) *guarded {
	return &guarded{
		Conn: c, head: headOf(c), begin: s.conns.begin, leaving: s.leaving.Done(), draining: s.ending.Done(),
		misframed: &s.misframed, log: s.log, wake: make(chan struct{}, 1), finMeansGone: s.cfg.KeepsBodies,
	}
}

// prepare reads the PROXY header, performs the TLS handshake and runs the fast path, as configured,
// and then hands the connection to net/http.
func (s *Server) prepare(c *conn) {
	if r, ok := c.Conn.(*relayed); ok && !(s.readRelay(c, r) && s.admitClient(c)) {
		return
	}
	if s.files == nil {
		if g := s.guard(newBatched(c)); s.fast == nil || s.serveFast(g, nil) {
			s.handOver(g)
		}
		return
	}
	ctx, cancel := context.WithTimeout(s.stopped, s.cfg.HeaderTimeout)
	t, err := s.handshake(ctx, c, s.tls)
	cancel()
	if err != nil {
		return
	}
	state := t.ConnectionState()
	if state.NegotiatedProtocol == "h2" {
		startBatching(t.NetConn())
		s.handOver(t)
		return
	}
	if g := s.guard(t); s.fast == nil || s.serveFast(g, &state) {
		s.handOver(&guardedTLS{g, t})
	}
}

// handshake performs the TLS handshake. On failure it closes c.
func (s *Server) handshake(ctx context.Context, c *conn, config *tls.Config) (*tls.Conn, error) {
	t := tls.Server(newBatched(c), config)
	err := t.HandshakeContext(ctx)
	if err == nil {
		return t, nil
	}
	s.handshakes.Add(1)
	s.log.Debug("TLS handshake failed", "peer", c.RemoteAddr().String(), "err", err)
	var plain tls.RecordHeaderError
	if errors.As(err, &plain) && plain.Conn != nil && 'A' <= plain.RecordHeader[0] && plain.RecordHeader[0] <= 'Z' {
		_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
	}
	_ = c.Close()
	return nil, err
}

// handOver passes a connection to net/http, or closes it if the server is closed.
func (s *Server) handOver(c net.Conn) { ServeConn(s.http.Serve, c) }

// ServeConn passes one connection to the method Serve of an HTTP or gRPC server, and returns at once. It closes
// the connection if the server does not take it.
func ServeConn(serve func(net.Listener) error, c net.Conn) {
	one := &single{Conn: c}
	_ = serve(one) // always fails at its second Accept
	if !one.taken {
		_ = c.Close()
	}
}

// single is a net.Listener that yields exactly one connection.
type single struct {
	net.Conn
	taken bool
}

func (l *single) Accept() (net.Conn, error) {
	if l.taken {
		return nil, net.ErrClosed
	}
	l.taken = true
	return l.Conn, nil
}

func (l *single) Addr() net.Addr { return l.LocalAddr() }

// Close implements net.Listener; the connection stays open.
func (l *single) Close() error { return nil }

// Counts holds a server's connection statistics.
type Counts struct {
	Open, Refused, Misframed, FailedHandshakes, Evicted, BadProxyHeaders int64
	Paused, RefusedPerClient                                             int64
}

// Counts returns the current connection statistics.
func (s *Server) Counts() Counts {
	n := Counts{
		Open: s.conns.count(), Refused: s.refused.Load(), Misframed: s.misframed.Load(), FailedHandshakes: s.handshakes.Load(),
		Evicted: s.conns.heads.evicted.Load(), BadProxyHeaders: s.relay.failures.Load(), RefusedPerClient: s.conns.clients.refused.Load(),
	}
	if s.pauses != nil {
		n.Paused = s.pauses.paused.Load()
	}
	return n
}

// ReloadTLS reloads the certificate files now. After an error the previous ones stay in
// use. Without TLS it does nothing.
func (s *Server) ReloadTLS() error {
	if s.files == nil {
		return nil
	}
	_, err := s.files.Reload()
	return err
}

// Name returns the listener's name.
func (s *Server) Name() string { return s.cfg.Name }

// Files returns the certificate files, or nil without TLS.
func (s *Server) Files() *tlsfiles.Files { return s.files }
