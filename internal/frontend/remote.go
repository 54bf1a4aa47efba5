package frontend

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/failover"
)

// remoteProxies serves the proxies of other nodes, which ask this node while their own does not respond.
//
// A proxy's certificate names a frontend. The proxy gets that frontend's checks and quotas, or with
// behind_cache its forwarding, as if it ran on this machine, and nothing else.
// The node declines by closing the connection or the HTTP/2 stream, because every
// proxy then tries its next node, whereas some would take any status for a decision.
type remoteProxies struct {
	deps      *Deps
	http      *httpserver.Server
	frontends atomic.Pointer[map[string]remoteFrontend] // by [authority.Tag]
	onArrival func()                                    // is called for the first request after quietMin without any

	loggedAt, askedAt atomic.Int64
}

// remoteFrontend has either listener or envoy.
type remoteFrontend struct {
	name     string
	listener *listener
	envoy    *envoy.Server
	// behindCache says that the proxy is a cache, which sends its visitors' own requests.
	behindCache bool
}

// quietMin tells a new failure from one that continues.
const quietMin = 3 * time.Second

// declineLogEvery spaces the log lines about declined proxies, which try again for every request.
const declineLogEvery = time.Minute

var (
	errKeyRemoved      = errors.New("the gossip key of its certificate has been removed")
	errLacksFrontend   = errors.New("this node has no frontend of its name for checks, quotas or a cache's misses")
	errCannotDecideYet = errors.New("this node is not ready")
)

func newRemoteProxies(deps *Deps, onArrival func()) *remoteProxies {
	p := &remoteProxies{deps: deps, onArrival: onArrival}
	p.http, _ = httpserver.New(httpserver.Config{ // fails only for TLS files
		HeaderBytes: http.DefaultMaxHeaderBytes, HeaderTimeout: gate.DefaultHeaderTimeout, IdleTimeout: 5 * time.Minute,
	}, p, deps.Log)
	p.offer(nil, nil)
	return p
}

// offer replaces the frontends. The caller holds the manager's lock.
func (p *remoteProxies) offer(listeners []*frontend[*listener], envoys []*frontend[*envoyFrontend]) {
	byTag := map[string]remoteFrontend{}
	for _, d := range listeners {
		if l := &d.kind.cfg; l.Check.Enabled || l.BehindCache {
			byTag[authority.Tag(d.name)] = remoteFrontend{name: d.name, listener: d.kind, behindCache: l.BehindCache}
		}
	}
	for _, d := range envoys {
		if s := d.lease.server.(*grpcServer); s.files == nil { // otherwise it would expect a second handshake
			byTag[authority.Tag(d.name)] = remoteFrontend{name: d.name, envoy: s.Server}
		}
	}
	p.frontends.Store(&byTag)
}

// RemoteProxies returns the TLS handshake for the proxies of other nodes, and the function that serves a
// connection after it.
func (m *Manager) RemoteProxies() (handshake func(context.Context, net.Conn) (*tls.Conn, error), serve func(*tls.Conn)) {
	ring := m.deps.credentials.ring
	forClient := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if !m.remote.canDecide() { // before the handshake, whose CPU time such a node may lack
			return nil, errCannotDecideYet
		}
		return &tls.Config{
			GetCertificate: ring.GetCertificate, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ring.Roots(),
			NextProtos: []string{"h2", "http/1.1"}, SessionTicketsDisabled: true,
			MinVersion: tls.VersionTLS12, // Envoy's highest, unless its file says otherwise
		}, nil
	}
	config := &tls.Config{GetConfigForClient: forClient}
	return func(ctx context.Context, c net.Conn) (*tls.Conn, error) { return m.remote.http.Adopt(ctx, c, config) }, m.remote.serve
}

func (p *remoteProxies) canDecide() bool {
	ready, _ := p.deps.RecentlyReady()
	return ready && p.deps.countsKeys()
}

func (p *remoteProxies) serve(conn *tls.Conn) {
	chain := conn.ConnectionState().VerifiedChains[0]
	switch f, ok := p.frontendOf(chain, conn.RemoteAddr().String()); {
	case !ok:
		_ = conn.Close()
	case f.envoy != nil:
		httpserver.ServeConn(f.envoy.ServeOthers, &remoteEnvoy{conn, p, chain})
	default:
		p.http.ServeAdopted(conn)
	}
}

// frontendOf returns the frontend that a proxy may use now. chain is its certificate and the authority's.
func (p *remoteProxies) frontendOf(chain []*x509.Certificate, from string) (_ remoteFrontend, ok bool) {
	f, found := (*p.frontends.Load())[authority.TagOf(chain[0])]
	id, current := p.deps.credentials.ring.IDOf(chain[len(chain)-1])
	var declined error
	switch {
	case !current:
		declined = errKeyRemoved
	case !found:
		declined = errLacksFrontend
	case !p.canDecide():
		declined = errCannotDecideYet
	default:
		p.deps.credentials.observe(id, f.name, from, p.deps.Now())
		return f, true
	}
	now, last := p.deps.Now(), p.loggedAt.Load()
	if (last == 0 || now-last > int64(declineLogEvery)) && p.loggedAt.CompareAndSwap(last, now) {
		p.deps.Log.Info("another node's proxy is declined", "from", from, "why", declined)
	}
	return f, false
}

func (p *remoteProxies) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f, ok := p.frontendOf(r.TLS.VerifiedChains[0], r.RemoteAddr)
	if !ok || f.listener == nil {
		panic(http.ErrAbortHandler)
	}
	if r.URL.Path == failover.ReadyPath && !f.behindCache {
		return
	}
	if p.arrives() {
		p.onArrival()
	}
	g := f.listener.gate.Load()
	r = r.WithContext(r.Context())
	r.RemoteAddr, r.TLS = netip.AddrPortFrom(g.OwnProxyAddress(), 0).String(), nil // the scheme is the visitor's
	switch q := f.listener.quotaFor(r); {
	case f.behindCache:
		p.deps.arrived.Add(1)
		g.ServeHTTP(w, r)
	case q != nil:
		f.listener.serveProxies(w, r, q, gate.RemoteProxy)
	case g.ServeRemoteCheck(w, r):
		p.deps.arrived.Add(1)
	default:
		panic(http.ErrAbortHandler)
	}
}

// arrives records a request, and reports whether it is the first after quietMin without any.
func (p *remoteProxies) arrives() bool {
	now := p.deps.Now()
	return now-p.askedAt.Swap(now) > int64(quietMin)
}
