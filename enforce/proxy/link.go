package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/httpclient"
	"github.com/subak-io/subak/internal/base/fastpath"
	"github.com/subak-io/subak/internal/base/fdlimit"
)

const (
	// dialTimeout bounds one attempt to connect, so that another backend gets the request soon; see
	// connectingMax.
	dialTimeout = 3 * time.Second
	// shortIdleTimeout is below the keep-alive timeouts of common servers: 2 s in gunicorn, and 5 s
	// in Node.js, uvicorn and Apache.
	shortIdleTimeout = 1500 * time.Millisecond
	// streamWindow is how much an HTTP/2 backend may send ahead of a slow client. It must fit into the
	// memory of a request's slot, and it limits a response to this many bytes per round trip: 130 MB/s at
	// 1 ms, 6.5 MB/s at 20 ms and 1.3 MB/s at 100 ms (go test -v -run DistantDownload).
	streamWindow = 128 << 10
)

// link holds the connections to a backend, with separate transports for each of its addresses. With
// one transport for all, a single HTTP/2 connection would carry all requests, and would stay in use
// after its address has left DNS.
type link struct {
	linkKey
	deps  Deps
	users atomic.Int64    // how many backends of open pools use the link
	open  context.Context // cancelled when the link has no users
	end   context.CancelFunc

	mu        sync.Mutex                                 // held to replace byAddress
	byAddress atomic.Pointer[map[netip.Addr]*transports] // never changed in place
}

// linkKey holds all settings that a link's connections depend on.
type linkKey struct {
	scheme, host string
	timeout      time.Duration
}

// transports holds the HTTP transports for one backend address.
type transports struct {
	transport http.RoundTripper
	// shortIdle is an HTTP/1.1 transport that closes idle connections before the backend would. It
	// carries protocol upgrades, which HTTP/2 lacks. It also carries requests that are unsafe to
	// retry, and so must not be sent on a connection that the backend is just closing.
	shortIdle http.RoundTripper
	fresh     http.RoundTripper // like shortIdle, but with a new connection for each request; see errStale
	// shortIdleTLS takes the place of shortIdle for requests that are unsafe to retry, while an https://
	// backend speaks HTTP/1.1. It offers HTTP/2, so that a change at the backend is noticed.
	shortIdleTLS http.RoundTripper
	closeIdle    func()

	lacksHTTP2 atomic.Bool                 // the backend declined HTTP/2 on the connection that got the last request
	latest     atomic.Pointer[backendConn] // the HTTP/2 connection that got the last request; see silence.go
}

func newLink(key linkKey, deps Deps) *link {
	l := &link{linkKey: key, deps: deps}
	l.open, l.end = context.WithCancel(context.Background())
	l.byAddress.Store(&map[netip.Addr]*transports{})
	return l
}

// to returns the transports for address, which belongs to the set s, creating them if needed.
func (l *link) to(s *addressSet, address netip.Addr) *transports {
	if w := (*l.byAddress.Load())[address]; w != nil {
		return w
	}
	return l.renew(s, address, nil)
}

// renew creates transports for address, unless it has others than old. It also drops those of addresses
// that are not in s any more.
func (l *link) renew(s *addressSet, address netip.Addr, old *transports) *transports {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := map[netip.Addr]*transports{}
	for a, w := range *l.byAddress.Load() {
		current := a == address || slices.ContainsFunc(s.list(), func(e *endpoint) bool { return e.address == a })
		if current && w != old {
			next[a] = w
		} else {
			w.closeIdle()
		}
	}
	if next[address] == nil {
		next[address] = l.newTransports(address)
	}
	l.byAddress.Store(&next)
	return next[address]
}

func (l *link) newTransports(address netip.Addr) *transports {
	if given := l.deps.Transport; given != nil {
		return &transports{transport: given, shortIdle: given, closeIdle: func() {}}
	}
	dial := l.deps.dialing(net.Dialer{KeepAlive: 30 * time.Second, Control: fdlimit.DialControl}, address)
	t, up := l.newTransport(dial, l.timeout), l.newTransport(dial, l.timeout)
	up.Protocols = new(http.Protocols)
	up.Protocols.SetHTTP1(true)
	up.IdleConnTimeout = shortIdleTimeout
	fresh := l.newTransport(dial, l.timeout)
	fresh.Protocols, fresh.DisableKeepAlives = up.Protocols, true
	secure := l.newTransport(dial, l.timeout)
	secure.IdleConnTimeout = shortIdleTimeout
	t.Proxy, up.Proxy, secure.Proxy = stopRepeat, stopRepeat, stopRepeat
	long, short := l.withFastPath(t, dial), l.withFastPath(up, dial)
	return &transports{transport: long, shortIdle: short, fresh: fresh, shortIdleTLS: secure, closeIdle: func() {
		long.CloseIdleConnections()
		short.CloseIdleConnections()
		secure.CloseIdleConnections()
	}}
}

// pooledTransport is a transport that keeps idle connections.
type pooledTransport interface {
	http.RoundTripper
	CloseIdleConnections()
}

// withFastPath lets simple requests to an http:// backend bypass t.
func (l *link) withFastPath(t *http.Transport, dial dialFunc) pooledTransport {
	if l.scheme != "http" || !fastpath.Enabled() {
		return t
	}
	return httpclient.New(t, dial)
}

func (l *link) close() {
	l.end()
	for _, w := range *l.byAddress.Load() {
		w.closeIdle()
	}
}

type dialFunc = httpclient.DialFunc

// dialing returns a dial function that connects to address, if that is valid, instead of resolving
// the URL's host. TLS still verifies the certificate against the URL's host.
func (deps *Deps) dialing(d net.Dialer, address netip.Addr) dialFunc {
	if deps.dial != nil {
		return deps.dial
	}
	d.Timeout, d.Resolver = dialTimeout, deps.Resolver
	return func(ctx context.Context, network, hostPort string) (net.Conn, error) {
		return d.DialContext(ctx, network, at(address, hostPort))
	}
}

// at replaces the host in hostPort with address, if address is valid.
func at(address netip.Addr, hostPort string) string {
	if !address.IsValid() {
		return hostPort
	}
	_, port, _ := net.SplitHostPort(hostPort)
	return net.JoinHostPort(address.String(), port)
}

// newTransport is tuned for a proxy: no environment proxies, many idle
// connections, bodies passed on as they are.
func (l *link) newTransport(dial dialFunc, response time.Duration) *http.Transport {
	t := &http.Transport{
		DialContext: func(ctx context.Context, network, hostPort string) (net.Conn, error) {
			c, err := dial(ctx, network, hostPort)
			if err != nil {
				return nil, err
			}
			return newBackendConn(c), nil
		},
		TLSClientConfig:       &tls.Config{RootCAs: l.deps.roots, MinVersion: tls.VersionTLS12},
		MaxIdleConnsPerHost:   1024,
		IdleConnTimeout:       90 * time.Second,
		TLSHandshakeTimeout:   5 * time.Second,
		ExpectContinueTimeout: time.Second,
		ResponseHeaderTimeout: response,
		ReadBufferSize:        httpclient.BufferBytes,
		DisableCompression:    true,
		ForceAttemptHTTP2:     true,
		HTTP2:                 &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindow},
	}
	if l.scheme == "h2c" {
		t.Protocols = new(http.Protocols)
		t.Protocols.SetUnencryptedHTTP2(true)
	}
	return t
}
