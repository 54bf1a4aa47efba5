package gate_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/base/fastpath/fastpathtest"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/base/memnet"
)

// site is a listener in virtual time. Its budget admits 100 requests a second. It refuses /denied for
// good, lets /queued wait, and its backend responds to /busy with 429.
type site struct {
	t      *testing.T
	gate   *gate.Gate
	server *httpserver.Server
	socket *pipes
	log    bytes.Buffer // read it after synctest.Wait
	latest net.Conn     // the socket of the latest call of connect
}

// addressed is a connection from a given address.
type addressed struct {
	net.Conn
	peer net.Addr
}

func (c addressed) RemoteAddr() net.Addr { return c.peer }

func withSite(t *testing.T, cfg gate.Config, test func(*site)) {
	fastpathtest.Repeat(t)
	synctest.Test(t, func(t *testing.T) {
		w, began := newFixture(t, 0, 100), time.Now()
		w.clock = func() int64 { return w.now.Load() + int64(time.Since(began)) }
		deps := w.deps()
		deps.Transport = servePipes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/busy" {
				w.WriteHeader(http.StatusTooManyRequests)
			}
			io.Copy(io.Discard, r.Body)
		})).transport(t, true)
		cfg.Name = "edge"
		cfg.Backends = to(mustURL("http://origin"))
		cfg.OnUnknown = gate.UnknownDeny
		cfg.RetryBy = gate.RetryOff
		cfg.Rules = []gate.Rule{
			{Match: matchspec.Match{Path: "/busy"}, Allow: true},
			{Match: matchspec.Match{Path: "/queued"}, Target: gate.Target{Budget: "origin", Class: "low", Cost: 50}, Wait: time.Minute},
			{Match: matchspec.Match{Path: "/limited"}, Target: gate.Target{Budget: "origin", Class: "low"}},
		}
		s := &site{t: t, socket: newPipes()}
		var err error
		if s.gate, err = gate.New(cfg, deps); err != nil {
			t.Fatal(err)
		}
		if s.server, err = gate.NewServer(cfg, s.gate, slog.New(slog.NewTextHandler(&s.log, nil))); err != nil {
			t.Fatal(err)
		}
		go s.server.Serve(s.socket)
		defer time.Sleep(time.Minute) // for connections that linger
		defer s.server.Close()
		time.Sleep(time.Second) // a deadline in the past must be able to precede the present
		test(s)
	})
}

// dial connects from an IP address. Any other text stands for a Unix socket.
func (s *site) dial(from string) net.Conn {
	near, far := memnet.Pipe(memnet.Unlimited)
	var remote net.Addr = &net.UnixAddr{Net: "unix"}
	if address, err := netip.ParseAddr(from); err == nil {
		remote = net.TCPAddrFromAddrPort(netip.AddrPortFrom(address, 1))
	}
	go s.socket.Offer(s.t.Context(), addressed{far, remote})
	s.t.Cleanup(func() { near.Close() })
	return near
}

// connect returns a client with one connection, which begins with preamble.
func (s *site) connect(from, preamble string, h2 bool) *http.ClientConn {
	tr := s.socket.transport(s.t, h2)
	tr.DialContext = func(context.Context, string, string) (net.Conn, error) {
		c := s.dial(from)
		s.latest = c
		if preamble != "" {
			io.WriteString(c, preamble)
		}
		return c, nil
	}
	c, err := tr.NewClientConn(s.t.Context(), "http", "site:80")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return c
}

// statusOn returns 0 after an error.
func statusOn(ctx context.Context, c *http.ClientConn, path string, header ...string) int {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://site"+path, nil)
	if len(header) == 2 {
		r.Header.Set(header[0], header[1])
	}
	res, err := c.RoundTrip(r)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	io.Copy(io.Discard, res.Body)
	return res.StatusCode
}

// timeFor returns how long n requests take, one after another. Each must get the status want.
func (s *site) timeFor(c *http.ClientConn, n int, path string, want int) time.Duration {
	s.t.Helper()
	began := time.Now()
	for i := range n {
		if got := statusOn(s.t.Context(), c, path); got != want {
			s.t.Fatalf("request %d for %s got %d, want %d", i+1, path, got, want)
		}
		synctest.Wait() // a request is counted after its response
	}
	return time.Since(began)
}

func (s *site) metric(name string) int {
	synctest.Wait()
	return int(metric(s.t, serverCollector(s.server), "budget_gate_"+name))
}

// flood sends requests on each stream, with a round trip time of 10 ms.
func (s *site) flood(conns []*http.ClientConn, streams int, path string, length time.Duration) (admitted, refused, failed int64) {
	ctx, cancel := context.WithTimeout(s.t.Context(), length)
	defer cancel()
	var clients sync.WaitGroup
	var counts [600]atomic.Int64
	for _, c := range conns {
		for range streams {
			clients.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
					status := statusOn(ctx, c, path)
					if ctx.Err() == nil {
						counts[status].Add(1)
					}
				}
			})
		}
	}
	clients.Wait()
	return counts[200].Load(), counts[403].Load() + counts[429].Load(), counts[0].Load()
}

func TestAConnectionGetsABurstOfRefusalsAndThenItsRate(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		withSite(t, gate.Config{Limits: gate.Limits{Refusals: 20}}, func(s *site) {
			c := s.connect("192.0.2.1", "", h2)
			if took := s.timeFor(c, 100, "/denied", 403) + s.timeFor(c, 1, "/limited", 200); took != 0 {
				t.Errorf("HTTP/2 %v: a refused page and the next request took %v", h2, took)
			}
			if took := s.timeFor(c, 41, "/denied", 403); took < 1900*time.Millisecond || took > 2*time.Second {
				t.Errorf("HTTP/2 %v: 40 more refusals took %v, want about 2s", h2, took)
			}
			if took := s.timeFor(s.connect("192.0.2.1", "", h2), 80, "/denied", 403); took != 0 {
				t.Errorf("HTTP/2 %v: another connection from that address waited %v", h2, took)
			}
			time.Sleep(6 * time.Second)
			if took := s.timeFor(c, 100, "/denied", 403); took != 0 {
				t.Errorf("HTTP/2 %v: a later burst took %v", h2, took)
			}
		})
	}
}

func TestConnectionsThatArePausedTogetherResumeAtDifferentTimes(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
		var conns []*http.ClientConn
		for i := range 5 {
			conns = append(conns, s.connect("192.0.2.1", "", false))
			s.timeFor(conns[i], 101, "/denied", 403)
		}
		var resumed sync.Map
		var clients sync.WaitGroup
		var times atomic.Int64
		for _, c := range conns {
			clients.Go(func() {
				statusOn(s.t.Context(), c, "/denied")
				if _, known := resumed.LoadOrStore(time.Now().UnixNano(), true); !known {
					times.Add(1)
				}
			})
		}
		clients.Wait()
		if times.Load() == 1 {
			t.Error("all connections resumed at once")
		}
	})
}

func TestWhichConnectionsArePaused(t *testing.T) {
	const header = "PROXY TCP4 %s 192.0.2.80 1 80\r\n"
	balancer := gate.Config{ProxyProtocolFrom: prefixes("10.0.0.0/8"), TrustedPeers: prefixes("172.16.0.0/12")}
	for name, tc := range map[string]struct {
		cfg                  gate.Config
		from, preamble, path string
		status               int
		paused               bool
	}{
		"a client":                    {gate.Config{TrustedPeers: prefixes("10.0.0.0/8"), TrustedHops: 1}, "192.0.2.1", "", "/denied", 403, true},
		"a trusted peer":              {gate.Config{TrustedPeers: prefixes("10.0.0.0/8")}, "::ffff:10.0.0.1", "", "/denied", 403, false},
		"any peer with trusted hops":  {gate.Config{TrustedHops: 1}, "2001:db8::1", "", "/denied", 403, false},
		"a Unix socket":               {gate.Config{}, "unix", "", "/denied", 403, false},
		"refusals by the backend":     {gate.Config{}, "192.0.2.1", "", "/busy", 429, false},
		"checks":                      {gate.Config{Check: gate.Check{Enabled: true, RefusalStatus: 403}}, "192.0.2.1", "", "/v1/check", 403, false},
		"a client behind a balancer":  {balancer, "10.0.0.1", fmt.Sprintf(header, "192.0.2.1"), "/denied", 403, true},
		"a proxy behind a balancer":   {balancer, "10.0.0.1", fmt.Sprintf(header, "172.16.0.1"), "/denied", 403, false},
		"a balancer's own connection": {balancer, "10.0.0.1", "PROXY UNKNOWN\r\n", "/denied", 403, false},
	} {
		t.Run(name, func(t *testing.T) {
			tc.cfg.Limits.Refusals = 20
			withSite(t, tc.cfg, func(s *site) {
				if took := s.timeFor(s.connect(tc.from, tc.preamble, false), 103, tc.path, tc.status); (took > 0) != tc.paused {
					t.Errorf("103 requests took %v", took)
				}
			})
		})
	}
}

func TestPipelinedRequestsArePaidFor(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 2}}, func(s *site) {
		c, began := s.dial("192.0.2.1"), time.Now()
		go io.WriteString(c, strings.Repeat("GET /denied HTTP/1.1\r\nHost: site\r\n\r\n", 160))
		in := bufio.NewReader(c)
		for range 160 {
			res, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			io.Copy(io.Discard, res.Body)
		}
		if took := time.Since(began); took < 28*time.Second || took > 30*time.Second {
			t.Errorf("60 refusals beyond the burst took %v at 2/s", took)
		}
	})
}

func TestAnAdmittedUploadWaitsForOnlyOnePause(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
		c := s.connect("192.0.2.1", "", true)
		body, upload := io.Pipe()
		status := make(chan int, 1)
		go func() {
			r, _ := http.NewRequest(http.MethodPost, "http://site/limited", body)
			res, err := c.RoundTrip(r)
			if err != nil {
				status <- 0
				return
			}
			res.Body.Close()
			status <- res.StatusCode
		}()
		synctest.Wait()
		if s.timeFor(c, 103, "/denied", http.StatusForbidden) == 0 {
			t.Fatal("the connection was not paused")
		}
		began := time.Now()
		upload.Write(make([]byte, 512<<10))
		upload.Close()
		if got := <-status; got != http.StatusOK || time.Since(began) > 3*time.Second {
			t.Errorf("the upload got %d after %s", got, time.Since(began))
		}
	})
}

func TestNoTimeoutEndsAPausedConnection(t *testing.T) {
	for _, limits := range []gate.Limits{{Refusals: 1}, {Refusals: 1, IdleTimeout: time.Second}, {Refusals: 1, HeaderTimeout: 500 * time.Millisecond}} {
		for h2, streams := range map[bool]int{false: 1, true: 20} {
			withSite(t, gate.Config{Limits: limits}, func(s *site) {
				length := time.Minute // a ping is sent after 30 s without a frame
				if limits != (gate.Limits{Refusals: 1}) {
					length = 5 * time.Second
				}
				_, refused, failed := s.flood([]*http.ClientConn{s.connect("192.0.2.1", "", h2)}, streams, "/denied", length)
				if failed > 0 || refused < 105 || refused > int64(130+30*streams+60) {
					t.Errorf("%+v, HTTP/2 %v: %d requests were refused, and %d failed", limits, h2, refused, failed)
				}
			})
		}
	}
}

func TestShutdownEndsAPauseAndServesTheHeldRequest(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
			c := s.connect("192.0.2.1", "", h2)
			s.timeFor(c, 101, "/denied", 403)
			if n := s.metric("connections_paused"); n != 0 {
				t.Errorf("HTTP/2 %v: %d connections are paused without input", h2, n)
			}
			status := make(chan int)
			go func() { status <- statusOn(s.t.Context(), c, "/limited") }()
			if n := s.metric("connections_paused"); n != 1 {
				t.Errorf("HTTP/2 %v: %d connections are paused, want 1", h2, n)
			}
			began := time.Now()
			go s.server.Shutdown(s.t.Context())
			if got := <-status; got != 200 || time.Since(began) > 0 || s.metric("connections_paused") != 0 {
				t.Errorf("HTTP/2 %v: the held request got %d after %v", h2, got, time.Since(began))
			}
		})
	}
}

func TestRefusalsOfAnUntrustedProxyAreNoticed(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
		c := s.connect("10.0.0.1", "", false)
		for i := range 3 {
			statusOn(s.t.Context(), c, "/denied", "X-Forwarded-For", fmt.Sprint("192.0.2.", i))
		}
		synctest.Wait()
		if !strings.Contains(untrustedProxy(s.gate), "trusted_peers") {
			t.Errorf("got the warning %q", untrustedProxy(s.gate))
		}
	})
}

// accepts reports whether a new connection is served. It stays open.
func (s *site) accepts(from, preamble string) bool {
	c := s.dial(from)
	io.WriteString(c, preamble+"GET /busy HTTP/1.1\r\nHost: site\r\n\r\n")
	_, err := http.ReadResponse(bufio.NewReader(c), nil)
	return err == nil
}

func TestConnectionsAreCountedByClient(t *testing.T) {
	cfg := gate.Config{Limits: gate.Limits{ConnectionsPerClient: 1}, TrustedPeers: prefixes("172.16.0.0/12"), ProxyProtocolFrom: prefixes("10.0.0.0/8")}
	withSite(t, cfg, func(s *site) {
		for i, tc := range []struct {
			from, behind string
			want         bool
		}{
			{"192.0.2.1", "", true}, {"192.0.2.1", "", false}, {"::ffff:192.0.2.1", "", false}, {"64:ff9b::192.0.2.1", "", false}, {"192.0.2.2", "", true},
			{"2001:db8::1", "", true}, {"2001:db8::2", "", false}, {"2001:db8:0:1::1", "", true},
			{"172.16.0.1", "", true}, {"172.16.0.1", "", true}, {"unix", "", true}, {"unix", "", true},
			{"10.0.0.1", "192.0.2.3", true}, {"10.0.0.1", "192.0.2.4", true}, {"10.0.0.2", "192.0.2.3", false},
		} {
			preamble := ""
			if tc.behind != "" {
				preamble = "PROXY TCP4 " + tc.behind + " 192.0.2.80 1 80\r\n"
			}
			if got := s.accepts(tc.from, preamble); got != tc.want {
				t.Errorf("connection %d, %+v: accepted is %v", i+1, tc, got)
			}
		}
		refused, log := s.metric("client_connections_refused_total"), s.log.String()
		if refused != 5 || strings.Count(log, "limits.connections_per_client") != 1 || !strings.Contains(log, "client=192.0.2.1") {
			t.Errorf("%d connections are counted as refused, and the log has:\n%s", refused, log)
		}
	})
}

func TestAClosedConnectionIsCountedUntilItsRefusalsArePaidFor(t *testing.T) {
	for _, refusals := range []int{0, 60} {
		withSite(t, gate.Config{Limits: gate.Limits{ConnectionsPerClient: 1, Refusals: 20}}, func(s *site) {
			c := s.connect("192.0.2.1", "", false)
			s.timeFor(c, refusals, "/denied", 403)
			c.Close()
			began := time.Now()
			for synctest.Wait(); !s.accepts("192.0.2.1", "") && time.Since(began) < time.Minute; synctest.Wait() {
				time.Sleep(100 * time.Millisecond)
			}
			if got, want := time.Since(began), time.Duration(refusals)*time.Second/20; got != want {
				t.Errorf("after %d refusals the client could connect again in %v, want %v", refusals, got, want)
			}
		})
	}
}

func TestAConnectionThatIsClosedBeyondItsBurstTakesSeveralPlaces(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{ConnectionsPerClient: 3, Refusals: 1}}, func(s *site) {
		c := s.connect("192.0.2.1", "", true)
		s.timeFor(c, 90, "/denied", 403)
		var streams sync.WaitGroup
		for range 30 {
			streams.Go(func() { statusOn(s.t.Context(), c, "/queued") })
		}
		synctest.Wait()
		// The requests that wait are refused after the close. c.Close could cancel some of them first,
		// and their refusals would pause the connection before the node has seen it close.
		s.latest.Close()
		streams.Wait()
		synctest.Wait()
		if s.accepts("192.0.2.1", "") {
			t.Error("the client could connect again at once")
		}
		time.Sleep(61 * time.Second)
		for places := range 3 {
			if !s.accepts("192.0.2.1", "") {
				t.Errorf("the client has only %d of its places after a minute", places)
			}
		}
	})
}
