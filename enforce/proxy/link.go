package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/enforce/internal/httpclient"
	"github.com/subak-io/subak/internal/base/fdlimit"
)

const (
	// dialTimeout bounds one attempt to connect, so that another backend gets the request soon; see
	// connectingMax.
	dialTimeout = 3 * time.Second
	// idleTimeout is how long a connection without a request stays open.
	idleTimeout = 90 * time.Second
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

// transports holds the connections to one backend address. protocol.go chooses between the two clients.
// Both are nil with Deps.Transport.
type transports struct {
	http1 *httpclient.Client
	http2 *http.Transport

	// What handshakes have shown of an https:// backend.
	hasHTTP1, lacksHTTP1 atomic.Bool
	lacksHTTP2Until      atomic.Int64 // by the lease clock

	latest atomic.Pointer[backendConn] // the HTTP/2 connection that got the last request; see silence.go
}

func (w *transports) closeIdle() {
	if w.http1 != nil {
		w.http1.CloseIdleConnections()
		w.http2.CloseIdleConnections()
	}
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
	w := &transports{}
	if l.deps.Transport != nil {
		return w
	}
	dial := l.deps.dialing(net.Dialer{KeepAlive: 30 * time.Second, Control: fdlimit.DialControl}, address)
	w.http2 = l.newTransport(dial, l.timeout)
	http1 := httpclient.Config{
		Dial:            func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", l.hostPort()) },
		ResponseTimeout: l.timeout, IdleMax: 1024, IdleTimeout: idleTimeout,
	}
	if l.scheme == "https" {
		http1.Handshake = func(ctx context.Context, c net.Conn) (*tls.Conn, error) { return l.startHTTP1(ctx, w, c) }
		w.http2.DialTLSContext = func(ctx context.Context, network, hostPort string) (net.Conn, error) {
			c, err := w.http2.DialContext(ctx, network, hostPort)
			if err != nil {
				return nil, err
			}
			return l.startHTTP2(ctx, w, c)
		}
	}
	w.http1 = httpclient.New(http1)
	return w
}

// asciiHost returns the host and any port of the backend's URL, with a Unicode name in Punycode.
func (l *link) asciiHost() string {
	host, _ := httpguts.PunycodeHostPort(l.host) // an invalid name stays as it is, and does not resolve
	return cmp.Or(host, l.host)
}

func (l *link) hostname() string { return (&url.URL{Host: l.asciiHost()}).Hostname() }

func (l *link) hostPort() string {
	port := "80"
	if l.scheme == "https" {
		port = "443"
	}
	return net.JoinHostPort(l.hostname(), cmp.Or((&url.URL{Host: l.host}).Port(), port))
}

func (l *link) tlsConfig(serverName string) *tls.Config {
	return &tls.Config{RootCAs: l.deps.roots, MinVersion: tls.VersionTLS12, ServerName: serverName}
}

func (l *link) close() {
	l.end()
	for _, w := range *l.byAddress.Load() {
		w.closeIdle()
	}
}

type dialFunc = func(ctx context.Context, network, hostPort string) (net.Conn, error)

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

// newTransport returns a transport for HTTP/2 or for probes. It ignores the environment's proxies, and
// passes on bodies as they are.
func (l *link) newTransport(dial dialFunc, response time.Duration) *http.Transport {
	t := &http.Transport{
		DialContext: func(ctx context.Context, network, hostPort string) (net.Conn, error) {
			c, err := dial(ctx, network, hostPort)
			if err != nil {
				return nil, err
			}
			return newBackendConn(c), nil
		},
		TLSClientConfig:       l.tlsConfig(""),
		MaxIdleConnsPerHost:   1024,
		IdleConnTimeout:       idleTimeout,
		TLSHandshakeTimeout:   handshakeTimeout,
		ExpectContinueTimeout: time.Second,
		ResponseHeaderTimeout: response,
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
