package frontend

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/failover"
)

var oldKey, newKey = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)

// remoteNode is a manager behind a port that plays the gossip port.
type remoteNode struct {
	*Manager
	address   string
	keys      atomic.Pointer[[][]byte]
	unready   atomic.Bool
	forwarded atomic.Int64
	arrivals  chan struct{}
}

func openRemote(t *testing.T) *remoteNode {
	n := &remoteNode{arrivals: make(chan struct{}, 100)}
	n.keys.Store(&[][]byte{oldKey})
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { n.forwarded.Add(1) }))
	t.Cleanup(backend.Close)
	n.Manager, _ = openWith(t, parse(t, `
listeners:
  - {name: web, listen: '127.0.0.1:0', on_unknown: allow, check: {enabled: true, refusal_status: 429}, trusted_hops: 1, trusted_peers: [10.0.0.0/8],
     rules: [{match: {network: [192.0.2.0/24]}, budget: origin, class: low}], backends: [{url: '`+backend.URL+`'}]}
  - {name: quotas, listen: '127.0.0.2:0', default: {budget: origin, class: low}, quota: {enabled: true}}
  - {name: plain, listen: '127.0.0.3:0', on_unknown: allow, backends: [{url: '`+backend.URL+`'}]}
envoy: [{name: envoys, listen: '127.0.0.4:0', trusted_peers: [10.0.0.0/8], default: {budget: origin, class: low}}]
`), func(d *Deps) {
		d.GossipKeys = func() [][]byte { return *n.keys.Load() }
		d.RecentlyReady = func() (bool, string) { return !n.unready.Load(), "" }
	})
	n.remote.onArrival = func() { n.arrivals <- struct{}{} }
	handshake, serve := n.RemoteProxies()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for c, err := port.Accept(); err == nil; c, err = port.Accept() {
			if conn, err := handshake(t.Context(), c); err == nil {
				serve(conn)
			}
		}
	})
	t.Cleanup(func() { port.Close(); accepting.Wait(); n.envoys[0].lease.server.Close() })
	n.address = port.Addr().String()
	return n
}

func proxyTLS(key []byte, frontend string) *tls.Config {
	a := authority.Of(key)
	c := &tls.Config{ServerName: a.ServerName(), RootCAs: x509.NewCertPool()}
	c.RootCAs.AddCert(a.Root())
	if frontend != "" {
		c.Certificates = []tls.Certificate{*a.Proxy(frontend)}
	}
	return c
}

// proxy returns a function that sends a request on one connection, and returns the status, or 0 if it is declined.
func (n *remoteNode) proxy(t *testing.T, key []byte, frontend string) func(path, client string) int {
	transport := &http.Transport{TLSClientConfig: proxyTLS(key, frontend)}
	t.Cleanup(transport.CloseIdleConnections)
	return func(path, client string) int {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.address+path, nil)
		r.Header.Set("X-Forwarded-For", client)
		res, err := transport.RoundTrip(r)
		if err != nil {
			return 0
		}
		defer res.Body.Close()
		io.Copy(io.Discard, res.Body)
		return res.StatusCode
	}
}

func TestAProxysCertificateOpensOnlyTheChecksAndQuotasOfItsListener(t *testing.T) {
	n := openRemote(t)
	for _, c := range []struct {
		key                    []byte
		frontend, path, client string
		want                   int
	}{
		{oldKey, "web", "/v1/check", "198.51.100.1", 200},
		{oldKey, "web", "/v1/check", "192.0.2.1", 429}, // the visitor keeps its address
		{oldKey, "web", failover.ReadyPath, "", 200},
		{oldKey, "quotas", "/v1/quota", "", 405},
		{oldKey, "web", "/v1/quota", "", 0},
		{oldKey, "web", "/page", "", 0},
		{oldKey, "web", "/v1/snapshot", "", 0},
		{oldKey, "plain", failover.ReadyPath, "", 0},
		{oldKey, "unknown", "/v1/check", "", 0},
		{oldKey, "", "/v1/check", "", 0},
		{newKey, "web", "/v1/check", "", 0},
	} {
		if got := n.proxy(t, c.key, c.frontend)(c.path, c.client); got != c.want {
			t.Errorf("%s with the certificate of %q: got %d, want %d", c.path, c.frontend, got, c.want)
		}
	}
	if n.forwarded.Load() > 0 {
		t.Error("a request has reached the backend")
	}
}

func TestADeclinedProxyLosesItsConnectionBeforeItsFirstRequest(t *testing.T) {
	conn, err := tls.Dial("tcp", openRemote(t).address, proxyTLS(oldKey, "plain"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetReadDeadline(time.Now().Add(gate.DefaultHeaderTimeout / 2)) // before the server would close a silent connection
	if got, err := io.ReadAll(conn); len(got) > 0 || err != nil {
		t.Errorf("got %q, %v, want the end of the connection", got, err)
	}
}

func TestAnOpenConnectionEndsWithItsKeyOrTheNodesReadiness(t *testing.T) {
	n := openRemote(t)
	send := n.proxy(t, oldKey, "web")
	envoyResponds := func() bool {
		conn, err := grpc.NewClient(n.address, grpc.WithTransportCredentials(credentials.NewTLS(proxyTLS(oldKey, "envoys"))))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = grpc_health_v1.NewHealthClient(conn).Check(context.Background(), &grpc_health_v1.HealthCheckRequest{})
		return err == nil
	}
	want := func(when string, served, alarm bool) {
		t.Helper()
		if got := send("/v1/check", ""); (got == 200) != served || envoyResponds() != served {
			t.Errorf("%s: got %d, want to be served: %t", when, got, served)
		}
		if got := fmt.Sprint(n.snippetAlarms()); strings.Contains(got, "the proxy of web at 127.0.0.1 has files from another gossip key") != alarm {
			t.Errorf("%s: the alarms are %s", when, got)
		}
	}
	want("at first", true, false)
	n.unready.Store(true)
	want("at a node that is not ready", false, false)
	n.unready.Store(false)
	n.keys.Store(&[][]byte{newKey, oldKey})
	want("during a rotation", true, true)
	n.keys.Store(&[][]byte{newKey})
	want("after the rotation", false, true)
	if got := n.deps.credentials.problems(n.deps.Now() + int64(oldCredentialLasts)); len(got) > 0 {
		t.Errorf("the alarm stays: %v", got)
	}
}

func TestOnlyTheOwnProxyRaisesTheAlarmOfOldFiles(t *testing.T) {
	for _, c := range []struct {
		from, target string
		want         bool
	}{
		{"10.0.0.1", "/v1/check?a" + failover.KeyParameter + "old", true},
		{"10.0.0.1", "/v1/check?a" + failover.KeyParameter + authority.Of(oldKey).ID(), false},
		{"10.0.0.1", "/page?a" + failover.KeyParameter + "old", false},
		{"192.0.2.1", "/v1/check?a" + failover.KeyParameter + "old", false},
	} {
		n := openRemote(t)
		r := httptest.NewRequest(http.MethodGet, c.target, nil)
		r.RemoteAddr = net.JoinHostPort(c.from, "1")
		n.listeners[0].kind.ServeHTTP(httptest.NewRecorder(), r)
		if got := len(n.snippetAlarms()) > 0; got != c.want {
			t.Errorf("%s from %s: the alarm is %t", c.target, c.from, got)
		}
	}
}

func TestARecoveringNodeDeclinesOnlyAProxyThatHasOtherNodes(t *testing.T) {
	m, _ := openWith(t, parse(t, "listeners: [{name: web, listen: '127.0.0.1:0', default: {budget: origin, class: low}, check: {enabled: true}, trusted_hops: 1}]"), func(d *Deps) {
		d.Recovering = func() bool { return true }
	})
	server := httptest.NewServer(m.listeners[0].kind)
	defer server.Close()
	for query, declined := range map[string]bool{"timeout=1500ms": false, "timeout=1500ms" + failover.KeyParameter + "a": true} {
		res, err := server.Client().Get(server.URL + "/v1/check?" + query)
		if err == nil {
			res.Body.Close()
		}
		if (err != nil) != declined {
			t.Errorf("%s: got %v", query, err)
		}
	}
}

func TestOnlyTheFirstRequestOfAnotherNodesProxyIsAnArrival(t *testing.T) {
	n := openRemote(t)
	n.remote.askedAt.Store(n.deps.Now() - 2*int64(quietMin))
	send := n.proxy(t, oldKey, "web")
	for _, c := range []struct {
		path     string
		arrivals int
	}{{failover.ReadyPath, 0}, {"/v1/check", 1}, {"/v1/check", 1}} {
		send(c.path, "")
		if len(n.arrivals) != c.arrivals {
			t.Errorf("%d arrivals after %s, want %d", len(n.arrivals), c.path, c.arrivals)
		}
	}
}
