package gate_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/base/fastpath"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// checks starts a listener that serves only forward-auth checks, and returns a connection to it.
func checks(t *testing.T, files *tlsfiles.Config, dial func(address string) (net.Conn, error)) (net.Conn, *bufio.Reader) {
	t.Helper()
	w := newFixture(t, 1_000_000, 1_000_000)
	cfg := gate.Config{Name: "checks", TLS: files, Check: gate.Check{Enabled: true}, Default: gate.Target{Budget: "origin", Class: "low"}}
	u, _ := serveWith(t, cfg, w.gate(cfg))
	c, err := dial(u.Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c, bufio.NewReader(c)
}

// A request with a late body moves its connection from the fast path to net/http, possibly in the middle
// of the buffered input.
func TestChecksOnOneConnectionAreAnsweredHoweverTheirBytesCome(t *testing.T) {
	const (
		get     = "GET /v1/check HTTP/1.1\r\nHost: x\r\nX-Original-URI: /a\r\n\r\n"
		post    = "POST /v1/check HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhello"
		chunked = "POST /v1/check HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
	)
	files, pool := certificate(t)
	for name, open := range map[string]func(string) (net.Conn, error){
		"clear": func(a string) (net.Conn, error) { return net.Dial("tcp", a) },
		"TLS":   func(a string) (net.Conn, error) { return tls.Dial("tcp", a, &tls.Config{RootCAs: pool}) },
	} {
		var own *tlsfiles.Config
		if name == "TLS" {
			own = files
		}
		for how, pieces := range map[string][]string{
			"one by one":            {get, get, get},
			"two in one piece":      {get + get, get},
			"in the middle of one":  {get + get[:30], get[30:]},
			"a line at a time":      strings.SplitAfter(get+get, "\n"),
			"the last byte late":    {get[:len(get)-1], get[len(get)-1:] + get},
			"with a body":           {post, get, post + post[:len(post)-2], post[len(post)-2:], get},
			"with a body in chunks": {chunked, chunked + chunked[:70], chunked[70:] + get},
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				c, r := checks(t, own, open)
				whole := strings.Join(pieces, "")
				for range 20 {
					for _, piece := range pieces {
						if _, err := c.Write([]byte(piece)); err != nil {
							t.Fatal(err)
						}
					}
					for i := range strings.Count(whole, " /v1/check HTTP") {
						res, err := http.ReadResponse(r, nil)
						if err != nil {
							t.Fatalf("answer %d: %v", i, err)
						}
						res.Body.Close()
						if res.StatusCode != http.StatusOK {
							t.Fatalf("answer %d: %s", i, res.Status)
						}
					}
				}
			})
		}
	}
}

// A client that sends half of its next request and then stalls must still get the response to the
// previous one.
func TestHalfOfTheNextCheckHoldsUpNoResponse(t *testing.T) {
	c, r := checks(t, nil, func(a string) (net.Conn, error) { return net.Dial("tcp", a) })
	for i := range 50 {
		if _, err := fmt.Fprintf(c, "GET /v1/check HTTP/1.1\r\nHost: x\r\n\r\nGET /v1/check HT"); err != nil {
			t.Fatal(err)
		}
		if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("round %d: %v, %v", i, res, err)
		}
		if _, err := fmt.Fprintf(c, "TP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("round %d, the other half: %v, %v", i, res, err)
		}
	}
}

// ofChecks serves h as the handler of a listener that serves only forward-auth checks.
func ofChecks(t *testing.T, lim gate.Limits, h http.HandlerFunc) (*url.URL, *httpserver.Server) {
	return serveWith(t, gate.Config{Name: "checks", Limits: lim, Check: gate.Check{Enabled: true}}, h)
}

const plainCheck = "GET /v1/check HTTP/1.1\r\nHost: x\r\n\r\n"

func nothing(http.ResponseWriter, *http.Request) {}

func wantOpen(t *testing.T, srv *httpserver.Server, want float64) {
	t.Helper()
	waitFor(t, func() bool { return metric(t, serverCollector(srv), "budget_gate_connections") == want })
}

func TestHTTP2ReachesAListenerOfChecks(t *testing.T) {
	u, _ := ofChecks(t, gate.Limits{}, nothing)
	if status := overHTTP2(t, u, []string{":method", "GET", ":scheme", "http", ":authority", "a", ":path", "/v1/check"}); status != "200" {
		t.Errorf("in clear text: status %q", status)
	}
	files, pool := certificate(t)
	u, _ = serveWith(t, gate.Config{TLS: files, Check: gate.Check{Enabled: true}}, http.HandlerFunc(nothing))
	c := overTLS(pool, true)
	defer c.CloseIdleConnections()
	res, err := c.Get(u.String())
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if res.ProtoMajor != 2 || res.StatusCode != http.StatusOK {
		t.Errorf("over TLS: %s, %s", res.Proto, res.Status)
	}
}

func TestShutdownClosesIdleCheckersAndFinishesTheCheckUnderWay(t *testing.T) {
	arrived, let := make(chan struct{}, 1), make(chan struct{})
	u, srv := ofChecks(t, gate.Limits{}, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			arrived <- struct{}{}
			<-let
		}
	})
	_, idle := rawBytes(t, u, plainCheck)
	if res, err := http.ReadResponse(idle, nil); err != nil || res.Close {
		t.Fatalf("%v, %v", res, err)
	}
	_, busy := rawBytes(t, u, strings.Replace(plainCheck, "/v1/check", "/slow", 1)+plainCheck)
	<-arrived
	done := make(chan error, 1)
	go func() { done <- srv.Shutdown(context.Background()) }()
	if b, err := io.ReadAll(idle); err != nil || len(b) > 0 {
		t.Errorf("idle: %q, %v", b, err)
	}
	select {
	case err := <-done:
		t.Fatalf("Shutdown did not wait: %v", err)
	default:
	}
	close(let)
	if res, err := http.ReadResponse(busy, nil); err != nil || !res.Close || res.StatusCode != http.StatusOK {
		t.Errorf("busy: %v, %v", res, err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	wantOpen(t, srv, 0)
}

func TestCloseCutsACheckOff(t *testing.T) {
	arrived, let := make(chan struct{}, 1), make(chan struct{})
	defer close(let)
	u, srv := ofChecks(t, gate.Limits{}, func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-let
	})
	_, r := rawBytes(t, u, plainCheck)
	<-arrived
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	if err := srv.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Shutdown: %v", err)
	}
	if err := srv.Close(); err != nil {
		t.Error(err)
	}
	if codes := statuses(r); len(codes) != 0 {
		t.Errorf("answers %v", codes)
	}
}

func TestAPanicEndsOneConnectionOfChecks(t *testing.T) {
	u, srv := ofChecks(t, gate.Limits{}, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/bad" {
			panic("bad")
		}
	})
	rawBytes(t, u, "")
	_, r := rawBytes(t, u, strings.Replace(plainCheck, "/v1/check", "/bad", 1))
	if codes := statuses(r); len(codes) != 0 {
		t.Errorf("answers %v", codes)
	}
	wantOpen(t, srv, 1)
	_, r = rawBytes(t, u, plainCheck)
	if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusOK {
		t.Errorf("%v, %v", res, err)
	}
}

// closingPipe ends at a half-close, so that its client sees the end when a TCP client would.
type closingPipe struct{ net.Conn }

func (p closingPipe) CloseWrite() error { return p.Close() }

// The server must close the connection of a slow client. The test does not check how soon.
func TestSlowAndIdleCheckersAreCutOff(t *testing.T) {
	const soon, half = 20 * time.Millisecond, "GET /v1/check HTTP/1.1\r\nHost:"
	for name, tc := range map[string]struct {
		lim          gate.Limits
		first, later string
	}{
		"nothing at all":          {gate.Limits{HeaderTimeout: soon}, "", ""},
		"half a request":          {gate.Limits{HeaderTimeout: soon}, "", half},
		"half of the next one":    {gate.Limits{HeaderTimeout: soon}, plainCheck + half, ""},
		"half of a later one":     {gate.Limits{HeaderTimeout: soon}, plainCheck, half},
		"nothing after the first": {gate.Limits{IdleTimeout: soon, HeaderTimeout: time.Hour}, plainCheck, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, srv := servePipesWith(t, gate.Config{Limits: tc.lim, Check: gate.Check{Enabled: true}}, http.HandlerFunc(nothing))
				time.Sleep(time.Second) // in a server's first instant, interrupting a read takes a nanosecond
				c, far := net.Pipe()
				if err := l.Offer(t.Context(), closingPipe{far}); err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				r, begin := bufio.NewReader(c), time.Now()
				if tc.first != "" {
					io.WriteString(c, tc.first)
					if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusOK {
						t.Fatalf("%v, %v", res, err)
					}
				}
				io.WriteString(c, tc.later)
				if codes := statuses(r); len(codes) != 0 || time.Since(begin) != soon {
					t.Errorf("answers %v, closed after %v; want none, and %v", codes, time.Since(begin), soon)
				}
				wantOpen(t, srv, 0)
			})
		})
	}
}

func TestACheckerThatTakesNoResponsesIsCutOff(t *testing.T) {
	arrived := make(chan struct{}, 1)
	u, srv := ofChecks(t, gate.Limits{WriteStall: 20 * time.Millisecond}, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, 16<<20)) // more than the kernel's socket buffers hold
		arrived <- struct{}{}
	})
	rawBytes(t, u, plainCheck)
	<-arrived
	wantOpen(t, srv, 0)
}

func TestAHeadThatIsTooLargeForACheckIsA431(t *testing.T) {
	u, _ := ofChecks(t, gate.Limits{HeaderBytes: 1000}, nothing)
	for size, want := range map[int]int{500: 200, 6000: 431, 20000: 431} {
		_, r := rawBytes(t, u, strings.Replace(plainCheck, "Host", "X: "+strings.Repeat("x", size)+"\r\nHost", 1))
		if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != want {
			t.Errorf("%d bytes: %v, %v; want %d", size, res, err, want)
		}
	}
}

// When a reload replaces a server, the old one stops accepting connections some time before it is
// shut down.
func TestAcceptedConnectionsAreServedAfterTheListenerCloses(t *testing.T) {
	files, pool := certificate(t)
	for _, own := range []*tlsfiles.Config{nil, files} {
		for _, checks := range []bool{false, true} {
			t.Run(fmt.Sprintf("TLS=%v checks=%v", own != nil, checks), func(t *testing.T) {
				srv, err := newServer(t, gate.Config{TLS: own, Check: gate.Check{Enabled: checks}}, likeGate{http.HandlerFunc(nothing)})
				if err != nil {
					t.Fatal(err)
				}
				defer srv.Close()
				ln, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				done := make(chan error, 1)
				go func() { done <- srv.Serve(ln) }()
				c, _ := rawBytes(t, &url.URL{Host: ln.Addr().String()}, "")
				wantOpen(t, srv, 1)
				ln.Close()
				if err := <-done; !errors.Is(err, net.ErrClosed) {
					t.Fatalf("Serve: %v", err)
				}
				if own != nil {
					c = tls.Client(c, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})
				}
				_, _ = io.WriteString(c, plainCheck+strings.Replace(plainCheck, "GET", "HEAD", 1)) // a failure shows below
				if codes := readTwo(bufio.NewReader(c)); codes != [2]int{200, 200} {
					t.Errorf("answers %v", codes)
				}
			})
		}
	}
}

func readTwo(r *bufio.Reader) (codes [2]int) {
	for i := range codes {
		if res, err := http.ReadResponse(r, &http.Request{Method: http.MethodHead}); err == nil {
			codes[i] = res.StatusCode
		}
	}
	return codes
}

// retainingTransport keeps its requests, as a real one may beyond the response.
type retainingTransport chan *http.Request

func (k retainingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	k <- r
	return stub{}.RoundTrip(r)
}

func TestAConnectionMixesRefusedAndForwardedRequestsOnOnePath(t *testing.T) {
	const rounds = 10
	deps, kept := newFixture(t, 100, 0).deps(), make(retainingTransport, rounds)
	deps.Transport = kept
	g, err := gate.New(gate.Config{
		Backends: to(mustURL("http://origin")), Default: gate.Target{Budget: "origin", Class: "high"},
		Rules: []gate.Rule{{Match: matchspec.Match{Path: "/low"}, Target: gate.Target{Budget: "origin", Class: "low"}}},
	}, deps)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	c, in := rawBytes(t, serve(t, g), "")
	for i := range rounds {
		fmt.Fprintf(c, "GET /low HTTP/1.1\r\nHost: a\r\nX-Round: none\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\nX-Round: %d\r\n\r\n", i)
	}
	c.(halfCloser).CloseWrite()
	if got := statuses(in); !slices.Equal(got, slices.Repeat([]int{429, 200}, rounds)) {
		t.Fatalf("answers %v", got)
	}
	for i := range rounds {
		r := <-kept
		if fast := r.Context().Value(http.ServerContextKey) == nil; fast != fastpath.Enabled() || r.Header.Get("X-Round") != fmt.Sprint(i) {
			t.Errorf("round %d: fast path %v, headers %v", i, fast, r.Header)
		}
	}
}
