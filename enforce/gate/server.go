package gate

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/limitapi"
	"github.com/subak-io/subak/internal/base/capacity"
)

// Server serves one listener: HTTP/1.1, HTTP/2 over TLS and HTTP/2 in clear text with prior
// knowledge. It enforces the listener's Limits, and refuses HTTP/1 whose framing is
// ambiguous before anything reads it.
type Server struct {
	name   string
	server *httpserver.Server
}

// NewServer returns a server for h with cfg's Name, Limits and TLS, and reads the TLS files. If h is
// a [Gate], simple HTTP/1 requests take a fast path that bypasses net/http's server. Their context
// then ends with the connection, not with the response. A nil log discards messages.
func NewServer(cfg Config, h http.Handler, log *slog.Logger) (*Server, error) {
	if err := cfg.Limits.validate(); err != nil {
		return nil, err
	}
	if g, ok := h.(*Gate); ok {
		h = fastGate{g}
	}
	l := cfg.Limits.withDefaults()
	if l.Connections == 0 {
		l.Connections = max(capacity.OfProcess().Connections(cfg.TLS != nil), 2*l.InFlight)
	}
	s, err := httpserver.New(httpserver.Config{
		HeaderBytes: l.HeaderBytes, Connections: l.Connections, HeaderTimeout: l.HeaderTimeout, IdleTimeout: l.IdleTimeout,
		WriteStall: l.WriteStall, TLS: cfg.TLS,
		ProxyProtocolFrom: cfg.ProxyProtocolFrom, KeepsBodies: cfg.KeepsBodies(),
		Refusals: l.Refusals, PauseMax: l.longestPause(), ConnectionsPerClient: l.ConnectionsPerClient, Proxies: cfg.proxies(),
	}, h, logOf(log, cfg.Name))
	if err != nil {
		return nil, err
	}
	return &Server{cfg.Name, s}, nil
}

// fastGate makes a Gate an httpserver.FastHandler. If Gate had the method, a program's handler that
// embeds a Gate would inherit it.
type fastGate struct{ *Gate }

// FastPathAwaitsBodies is false, because a request is refused without waiting for its body.
func (fastGate) FastPathAwaitsBodies() bool { return false }

// releaseRequest lets the server reuse a request's memory, unless a transport may still read it. An
// exchange is recycled only on the fast path, because any other caller may still read the headers.
// The fast path reads them again only for trailers, which such a response lacks.
func (g *Gate) releaseRequest(w http.ResponseWriter, r *http.Request, c *call) {
	switch {
	case c.verdict == http.StatusTooManyRequests, g.isCheck(r): // the gate has responded itself
		httpserver.Release(w)
	case c.ended != nil && httpserver.OnFastPath(w) && c.ended.Recycle(): // the proxy has finished with the request
		httpserver.Release(w)
	}
}

// Serve accepts from ln until Shutdown or Close, and then returns
// http.ErrServerClosed. It may be called once.
func (s *Server) Serve(ln net.Listener) error { return s.server.Serve(ln) }

// ShutdownGrace is how long Shutdown still accepts requests on connections that are already open.
const ShutdownGrace = httpserver.Grace

// Shutdown stops accepting connections and notifies clients, with Connection: close in HTTP/1.1 and
// GOAWAY in HTTP/2. WebSockets get a close frame (1001, going away) 8 s before ctx's deadline, or
// immediately if it has none. Shutdown waits for requests in flight. If ctx ends first, it returns
// ctx's error and leaves the remaining connections to Close.
func (s *Server) Shutdown(ctx context.Context) error { return s.server.Shutdown(ctx) }

// Close closes all connections immediately.
func (s *Server) Close() error { return s.server.Close() }

// ReloadTLS reloads the certificate files now. After an error the previous ones stay in
// use. Without TLS it does nothing.
func (s *Server) ReloadTLS() error {
	if s.server.Files() == nil {
		return nil
	}
	_, err := s.server.Files().Reload()
	return err
}

// KeepsBodies reports whether the listener may buffer entire request bodies in memory. A reload
// that changes the result needs a new Server.
func (c Config) KeepsBodies() bool {
	if len(c.Backends) == 0 {
		return false
	}
	frontsModels := c.style() == answer.WithError
	return frontsModels || c.Wait > 0 || haveBudgets(c.Backends) ||
		slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Wait > 0 || haveBudgets(r.Backends) })
}

// NewLimitAPI is for use by the node. It returns the handler of the limit API, to be served by a
// [Server], and its metrics. Programs enable the API with limit_api in their configuration instead.
func NewLimitAPI(deps Deps, node limitapi.Node) (http.Handler, prometheus.Collector) {
	h := limitapi.New(limitapi.Deps{Node: node, Now: deps.Now, Hash: deps.Hash, Keys: deps.Keys, Queue: deps.Room, Access: deps.Access})
	return h, h
}
