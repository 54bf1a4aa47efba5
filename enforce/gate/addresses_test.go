package gate_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/base/fault"
)

// zone is a DNS server on loopback that gives every name the same addresses, or fails without any.
type zone struct {
	addresses atomic.Pointer[[]string]
	resolver  *net.Resolver
}

func newZone(t *testing.T, addresses ...string) *zone {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	z := &zone{resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", conn.LocalAddr().String())
	}}}
	z.set(addresses...)
	go func() {
		buf := make([]byte, 1500)
		for n, from, err := conn.ReadFrom(buf); err == nil; n, from, err = conn.ReadFrom(buf) {
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) == nil {
				conn.WriteTo(z.answer(m), from)
			}
		}
	}()
	return z
}

func (z *zone) set(addresses ...string) { z.addresses.Store(&addresses) }

func (z *zone) answer(m dnsmessage.Message) []byte {
	q, addresses := m.Questions[0], *z.addresses.Load()
	m.Response = true
	m.Authoritative = true
	m.Additionals = nil
	if len(addresses) == 0 {
		m.RCode = dnsmessage.RCodeServerFailure
	}
	for _, text := range addresses {
		record := dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}}
		switch a := netip.MustParseAddr(text); {
		case a.Is4() && q.Type == dnsmessage.TypeA:
			record.Body = &dnsmessage.AResource{A: a.As4()}
		case a.Is6() && q.Type == dnsmessage.TypeAAAA:
			record.Body = &dnsmessage.AAAAResource{AAAA: a.As16()}
		default:
			continue
		}
		m.Answers = append(m.Answers, record)
	}
	packed, _ := m.Pack()
	return packed
}

// replicas are servers at 127.0.0.1, .2 and .3 on one port, behind the name app.test. Each responds
// with the last digit of its address.
type replicas struct {
	*fixture
	*zone
	proxy   *gate.Gate
	servers []*http.Server
	sick    atomic.Value // the digit of the one that fails its probes
}

func newReplicas(t *testing.T, scheme string, cfg gate.Config, addresses ...string) *replicas {
	r := &replicas{fixture: newFixture(t, 1e6, 1e6), zone: newZone(t, addresses...)}
	var listeners []net.Listener
	port := 0
	eventually(t, "a port that is free at all addresses", func() bool {
		for _, ln := range listeners {
			ln.Close()
		}
		listeners, port = nil, 0
		for i := range 3 {
			ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.%d:%d", i+1, port))
			if err != nil {
				return false
			}
			listeners, port = append(listeners, ln), ln.Addr().(*net.TCPAddr).Port
		}
		return true
	})
	for i, ln := range listeners {
		s := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/healthz" && r.sick.Load() == i+1 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, i+1)
		})}
		s.Protocols.SetHTTP1(true)
		s.Protocols.SetUnencryptedHTTP2(true)
		serving := make(chan struct{})
		s.BaseContext = func(net.Listener) context.Context { close(serving); return context.Background() }
		go s.Serve(ln)
		<-serving // until then, Close would leave the listener open
		t.Cleanup(func() { s.Close() })
		r.servers = append(r.servers, s)
	}
	deps := r.deps()
	deps.Resolver = r.resolver
	cfg.Backends, cfg.Default = to(mustURL(fmt.Sprintf("%s://app.test:%d", scheme, port))), gate.Target{Budget: "origin", Class: "low"}
	var err error
	if r.proxy, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.proxy.Close)
	return r
}

// answers sends n requests, and counts successful responses by body and the others by status.
func answers(g *gate.Gate, n int, session string) map[string]int {
	got := map[string]int{}
	for range n {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.Header.Set("X-Session", session)
		g.ServeHTTP(w, r)
		if w.Code == http.StatusOK {
			got[w.Body.String()]++
		} else {
			got[fmt.Sprint(w.Code)]++
		}
	}
	return got
}

func awaitAnswers(t *testing.T, g *gate.Gate, want string) {
	t.Helper()
	eventually(t, want, func() bool { return fmt.Sprint(answers(g, 6, "")) == "map["+want+"]" })
}

func faults(g *gate.Gate) string { return strings.Join(fault.Strings(g.Faults()), "\n") }

func TestAllAddressesOfANameAreUsedAndFollowDNS(t *testing.T) {
	for _, scheme := range []string{"http", "h2c"} {
		r := newReplicas(t, scheme, gate.Config{}, "127.0.0.1", "127.0.0.2")
		wantHits(t, scheme, answers(r.proxy, 30, ""), "1:15 2:15")

		r.set("127.0.0.3", "127.0.0.2")
		r.now.Add(int64(5 * time.Second))
		awaitAnswers(t, r.proxy, "2:3 3:3")

		r.set()
		r.now.Add(int64(time.Hour))
		wantHits(t, "while DNS fails", answers(r.proxy, 30, ""), "2:15 3:15")
		eventually(t, "an alarm", func() bool { return strings.Contains(faults(r.proxy), "keeps its last addresses") })

		r.set("127.0.0.1")
		r.now.Add(int64(time.Hour))
		awaitAnswers(t, r.proxy, "1:6")
		if faults(r.proxy) != "" {
			t.Error(faults(r.proxy))
		}
	}
}

func TestALostAddressCostsNoRequestAndNoRetry(t *testing.T) {
	r := newReplicas(t, "http", gate.Config{Retry: gate.Retry{Attempts: -1}}, "127.0.0.1", "127.0.0.2", "127.0.0.3")
	r.servers[0].Close()
	wantHits(t, "one is down", answers(r.proxy, 30, ""), "2:15 3:15")
	if got := faults(r.proxy); !strings.Contains(got, "at 127.0.0.1 is avoided because nothing listens") {
		t.Errorf("faults: %q", got)
	}
}

func TestABackendThatHasMovedIsFoundByTheSameRequest(t *testing.T) {
	r := newReplicas(t, "http", gate.Config{}, "127.0.0.1")
	wantHits(t, "before", answers(r.proxy, 1, ""), "1:1")
	r.servers[0].Close()
	r.set("127.0.0.2")
	r.now.Add(int64(time.Second))
	wantHits(t, "after", answers(r.proxy, 5, ""), "2:5")
}

func TestAServerWithOnlyOneVersionOfIPIsNoFault(t *testing.T) {
	r := newReplicas(t, "http", gate.Config{Retry: gate.Retry{Attempts: -1}}, "::1", "127.0.0.1")
	wantHits(t, "answers", answers(r.proxy, 10, ""), "1:10")
	if n := metric(t, collector(r.proxy), "budget_gate_backend_failures_total"); n > 0 || faults(r.proxy) != "" {
		t.Errorf("%v failures, and %q", n, faults(r.proxy))
	}
}

func TestANameThatDoesNotResolveYetIsUsedOnceItDoes(t *testing.T) {
	r := newReplicas(t, "http", gate.Config{})
	wantHits(t, "before", answers(r.proxy, 2, ""), "502:2")
	if !strings.Contains(faults(r.proxy), "does not resolve") {
		t.Errorf("faults: %q", faults(r.proxy))
	}
	r.set("127.0.0.1", "127.0.0.2")
	r.now.Add(int64(5 * time.Second))
	awaitAnswers(t, r.proxy, "1:3 2:3")
}

func TestAStickyKeyKeepsItsAddressOnEveryNode(t *testing.T) {
	node := func(addresses ...string) *gate.Gate {
		steering := &proxy.Steering{Table: route.NewTable([]string{"app"}, []float64{1e6}), Sticky: proxy.Sticky{Header: "X-Session"}}
		return newReplicas(t, "http", gate.Config{Steering: steering}, addresses...).proxy
	}
	a, b, used := node("127.0.0.1", "127.0.0.2", "127.0.0.3"), node("127.0.0.3", "127.0.0.1", "127.0.0.2"), map[string]int{}
	for key := range 90 {
		here, there := fmt.Sprint(answers(a, 2, fmt.Sprint(key))), fmt.Sprint(answers(b, 2, fmt.Sprint(key)))
		used[here]++
		if here != there {
			t.Errorf("key %d: %s and %s", key, here, there)
		}
	}
	if len(used) != 3 || min(used["map[1:2]"], used["map[2:2]"], used["map[3:2]"]) < 20 {
		t.Errorf("keys by their answers: %v", used)
	}
}

// probing runs a gate's prober until the test ends or stop is called.
func probing(t *testing.T, g *gate.Gate, edit func(*proxy.Probe)) (stop func()) {
	p := proxy.Probe{Interval: 5 * time.Millisecond, Always: true, Path: "/healthz"}
	edit(&p)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { g.Watch(ctx, p); close(done) }()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

func steeringIf(steered bool, names ...string) *proxy.Steering {
	if !steered {
		return nil
	}
	return &proxy.Steering{Table: route.NewTable(names, []float64{1e6, 1e6}[:len(names)])}
}

func TestEachAddressIsProbed(t *testing.T) {
	withAndWithoutSteering(t, func(t *testing.T, steered bool) {
		r := newReplicas(t, "http", gate.Config{Steering: steeringIf(steered, "app")}, "127.0.0.1", "127.0.0.2", "127.0.0.3")
		probing(t, r.proxy, func(*proxy.Probe) {})
		r.sick.Store(2)
		awaitAnswers(t, r.proxy, "1:3 3:3")
		if !strings.Contains(faults(r.proxy), "at 127.0.0.2 is avoided because it answers 503 to GET /healthz") {
			t.Errorf("faults: %q", faults(r.proxy))
		}
		r.sick.Store(0)
		awaitAnswers(t, r.proxy, "1:2 2:2 3:2")
	})
}

func TestProbesUseThePublicNameAndAWrongOneTakesNoSiteDown(t *testing.T) {
	withAndWithoutSteering(t, func(t *testing.T, steered bool) {
		site := func(name string, healthy bool) *httptest.Server {
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Host != "example.com" || r.URL.Path == "/healthz" && (!healthy || r.Header.Get("X-Key") != "k") {
					w.WriteHeader(http.StatusNotFound)
				}
				fmt.Fprint(w, name)
			}))
			t.Cleanup(s.Close)
			return s
		}
		steering := steeringIf(steered, "a", "b")
		g := newFixture(t, 1e6, 1e6).gate(gate.Config{Backends: to(mustURL(site("a", true).URL), mustURL(site("b", false).URL)), Steering: steering})
		stop := probing(t, g, func(*proxy.Probe) {})
		eventually(t, "all probes to fail", func() bool {
			return len(fault.Strings(g.Faults())) == 2 || steered && steering.Table.Health(0).Down != "" && steering.Table.Health(1).Down != ""
		})
		if got := answers(g, 40, ""); got["a"]+got["b"] != 40 || min(got["a"], got["b"]) < 10 {
			t.Errorf("while all probes fail: %v", got)
		}
		stop()
		probing(t, g, func(p *proxy.Probe) { p.Host, p.Header = "example.com", http.Header{"X-Key": {"k"}} })
		awaitAnswers(t, g, "a:6")
	})
}

func TestAProbesHostIsItsServerName(t *testing.T) {
	var name atomic.Value
	s := httptest.NewUnstartedServer(nil)
	s.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name.Store(hello.ServerName)
		return nil, errors.New("the name is all that this test needs")
	}}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	probing(t, newFixture(t, 1, 1).gate(gate.Config{Backends: to(mustURL(s.URL))}), func(p *proxy.Probe) { p.Host = "example.com:8443" })
	eventually(t, "the name", func() bool { return name.Load() == "example.com" })
}
