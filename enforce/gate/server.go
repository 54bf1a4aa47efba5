package gate

import (
	"log/slog"
	"net/http"
	"slices"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/base/capacity"
)

// NewServer returns a server for h with cfg's Name, Limits and TLS, and reads the TLS files. If h is
// a [Gate], simple HTTP/1 requests take a fast path that bypasses net/http's server. Their context
// then ends with the connection, not with the response. A nil log discards messages.
func NewServer(cfg Config, h http.Handler, log *slog.Logger) (*httpserver.Server, error) {
	if err := cfg.Limits.validate(); err != nil {
		return nil, err
	}
	l := cfg.Limits.withDefaults()
	if l.Connections == 0 {
		l.Connections = max(capacity.OfProcess().Connections(cfg.TLS != nil), 2*l.InFlight)
	}
	return httpserver.New(httpserver.Config{
		Name: cfg.Name, HeaderBytes: l.HeaderBytes, Connections: l.Connections, HeaderTimeout: l.HeaderTimeout, IdleTimeout: l.IdleTimeout,
		WriteStall: l.WriteStall, TLS: cfg.TLS,
		ProxyProtocolFrom: cfg.ProxyProtocolFrom, KeepsBodies: cfg.KeepsBodies(),
		Refusals: l.Refusals, PauseMax: l.longestPause(), ConnectionsPerClient: l.ConnectionsPerClient, Proxies: cfg.proxies(),
	}, h, logOf(log, cfg.Name))
}

// FastPathAwaitsBodies is false, because a request is refused without waiting for its body.
func (*Gate) FastPathAwaitsBodies() bool { return false }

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
