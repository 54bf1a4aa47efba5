package node

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
)

// network carries the traffic of one test's nodes, backends and clients.
type network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	host(cfg *config.Config) Host
}

// virtualNetworks maps the *testing.T of each running bubble to its network.
var virtualNetworks sync.Map

// networkOf returns the network in memory within inVirtualTime, and loopback elsewhere.
func networkOf(t *testing.T) network {
	if n, ok := virtualNetworks.Load(t); ok {
		return n.(network)
	}
	return loopback{}
}

// virtualStart is when each bubble's test begins. It is far from the end of a day or a month.
func virtualStart() time.Time { return time.Date(2026, time.January, 15, 12, 0, 0, 0, time.UTC) }

// inVirtualTime runs a test in a synctest bubble, where the machine's load cannot delay anything. A
// bubble can have no subtests, so call it inside t.Run.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(virtualStart()))
		n := memnet.New(1)
		n.SetLinks(func(string, string) memnet.Link {
			return memnet.Link{Delay: 300 * time.Microsecond, Jitter: 300 * time.Microsecond, InstantStreams: true}
		})
		virtualNetworks.Store(t, inMemory{n})
		t.Cleanup(func() {
			time.Sleep(2 * time.Minute) // memberlist's last goroutines end only with their timeouts
			virtualNetworks.Delete(t)
		})
		test(t)
	})
}

type inMemory struct{ *memnet.Network }

func (n inMemory) host(cfg *config.Config) Host {
	return Host{
		Clock:    clock.NewVirtual(time.Hour + time.Since(virtualStart())),
		BootID:   "boot",
		Gossip:   n.Attach(cfg.Gossip.Listen.String()),
		Listen:   n.Listen,
		Backends: &http.Transport{DialContext: n.Dial},
	}
}

// loopback is for the tests that need real sockets. They must not depend on how long anything takes.
type loopback struct{}

func (loopback) host(*config.Config) Host { return Host{} }

func (loopback) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func (loopback) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

// listen opens a free port until the test ends.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := networkOf(t).Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func newUnstartedServer(t *testing.T, h http.Handler) *httptest.Server {
	return &httptest.Server{Listener: listen(t), Config: &http.Server{Handler: h}}
}

func newServer(t *testing.T, h http.Handler) *httptest.Server {
	s := newUnstartedServer(t, h)
	s.Start()
	return s
}

func dial(t *testing.T, address string) (net.Conn, error) {
	return networkOf(t).Dial(t.Context(), "tcp", address)
}

// httpClient returns a client that opens a connection for each request.
func httpClient(t *testing.T) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: networkOf(t).Dial, DisableKeepAlives: true}}
}

// dialGRPC returns a connection that is closed when the test ends.
func dialGRPC(t *testing.T, at net.Addr, creds credentials.TransportCredentials) *grpc.ClientConn {
	t.Helper()
	n := networkOf(t)
	conn, err := grpc.NewClient("passthrough:///"+at.String(), grpc.WithTransportCredentials(creds),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return n.Dial(ctx, at.Network(), at.String()) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}
