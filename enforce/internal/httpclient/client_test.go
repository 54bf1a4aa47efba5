//go:build unix

package httpclient

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// generous bounds waits that end at once unless the test fails.
const generous = 10 * time.Second

// socketPair returns connected sockets. Unlike with TCP, data has arrived when Write returns.
func socketPair() (near, far *net.UnixConn) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		panic(err)
	}
	open := func(fd int) *net.UnixConn {
		f := os.NewFile(uintptr(fd), "")
		defer f.Close()
		c, err := net.FileConn(f)
		if err != nil {
			panic(err)
		}
		return c.(*net.UnixConn)
	}
	return open(fds[0]), open(fds[1])
}

func request(ctx context.Context, method, url string) *http.Request {
	r, _ := http.NewRequestWithContext(ctx, method, url, nil)
	r.Header["User-Agent"] = nil
	return r
}

func okWith(body string) string {
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// rig is a client whose backend the test plays step by step.
type rig struct {
	*Client
	t      *testing.T
	dialed chan *peer
}

// peer is the backend's end of a connection.
type peer struct {
	*net.UnixConn
	t  *testing.T
	in *bufio.Reader
}

func newRig(t *testing.T, cfg Config) *rig {
	g := &rig{t: t, dialed: make(chan *peer, 8)}
	cfg.IdleMax = cmp.Or(cfg.IdleMax, 2)
	cfg.Dial = func(context.Context) (net.Conn, error) {
		near, far := socketPair()
		far.SetDeadline(time.Now().Add(generous))
		g.dialed <- &peer{far, t, bufio.NewReader(far)}
		return near, nil
	}
	g.Client = New(cfg)
	t.Cleanup(g.CloseIdleConnections)
	return g
}

func await[T any](t *testing.T, what string, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(generous):
		t.Fatalf("no %s", what)
	}
	return v
}

func (g *rig) accept() *peer {
	g.t.Helper()
	p := await(g.t, "new connection", g.dialed)
	g.t.Cleanup(func() { p.Close() })
	return p
}

type result struct {
	res *http.Response
	err error
}

func (g *rig) send(r *http.Request) <-chan result {
	done := make(chan result, 1)
	go func() {
		res, err := g.RoundTrip(r)
		done <- result{res, err}
	}()
	return done
}

func (g *rig) start(method string) <-chan result {
	return g.send(request(g.t.Context(), method, "http://backend/"))
}

func (g *rig) wantBody(done <-chan result, want string) *http.Response {
	g.t.Helper()
	r := await(g.t, "response", done)
	if r.err != nil {
		g.t.Fatal(r.err)
	}
	if got, err := io.ReadAll(r.res.Body); string(got) != want || err != nil {
		g.t.Fatalf("body %q, %v; want %q", got, err, want)
	}
	return r.res
}

func (g *rig) wantError(done <-chan result, want error) {
	g.t.Helper()
	if err := await(g.t, "error", done).err; !errors.Is(err, want) {
		g.t.Fatalf("error %v, want %v", err, want)
	}
}

// overNewConnection checks that a request opens a connection and gets its own response.
func (g *rig) overNewConnection() *peer {
	g.t.Helper()
	done := g.start("GET")
	p := g.accept().respond(okWith("own"))
	g.wantBody(done, "own")
	return p
}

// respond reads a request, and then sends text.
func (p *peer) respond(text string) *peer {
	p.t.Helper()
	if _, err := http.ReadRequest(p.in); err != nil {
		p.t.Fatal(err)
	}
	io.WriteString(p, text)
	return p
}

func (p *peer) wantClosed() {
	p.t.Helper()
	if _, err := p.in.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("the connection is still open: %v", err)
	}
}

const chunkedHead = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"

var framings = map[string]struct{ method, response, body string }{
	"sized":   {"GET", okWith("first"), "first"},
	"empty":   {"DELETE", okWith(""), ""},
	"large":   {"GET", okWith(strings.Repeat("x", 6000)), strings.Repeat("x", 6000)},
	"chunked": {"GET", chunkedHead + "1\r\na\r\n0\r\nSum: 1\r\n\r\n", "a"},
	"HEAD":    {"HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 45\r\n\r\n", ""},
	"103":     {"GET", "HTTP/1.1 103 Early Hints\r\n\r\n" + okWith("a"), "a"},
	"204":     {"GET", "HTTP/1.1 204 No Content\r\n\r\n", ""},
	"304":     {"GET", "HTTP/1.1 304 Not Modified\r\n\r\n", ""},
}

func TestAFinishedResponseIsIndependentOfItsConnection(t *testing.T) {
	for name, f := range framings {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, Config{})
			ctx, cancel := context.WithCancel(t.Context())
			done := g.send(request(ctx, f.method, "http://backend/"))
			p := g.accept().respond(f.response)
			first := g.wantBody(done, f.body)
			head := fmt.Sprint(first.Status, first.Header)

			done = g.start("GET")
			p.respond(chunkedHead + "1\r\nb\r\n")
			cancel()
			if n, err := first.Body.Read(make([]byte, 9)); n != 0 || err != io.EOF {
				t.Errorf("a read after the end returned %d, %v", n, err)
			}
			first.Body.Close()
			io.WriteString(p, "0\r\n\r\n")
			g.wantBody(done, "b")
			if now := fmt.Sprint(first.Status, first.Header); now != head {
				t.Errorf("%s became %s", head, now)
			}
		})
	}
}

func TestSurplusBytesReachNoRequest(t *testing.T) {
	for name, f := range framings {
		for kind, surplus := range map[string]string{
			"response": okWith("foreign"), "408": "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n", "byte": "\n",
		} {
			for when, parts := range map[string][2]string{"with the response": {surplus, ""}, "while idle": {"", surplus}} {
				t.Run(name+"/"+kind+"/"+when, func(t *testing.T) {
					g := newRig(t, Config{})
					done := g.start(f.method)
					p := g.accept().respond(f.response + parts[0])
					g.wantBody(done, f.body)
					io.WriteString(p, parts[1])
					g.overNewConnection()
					p.wantClosed()
				})
			}
		}
	}
}

func TestResponsesThatEndTheConnection(t *testing.T) {
	for _, head := range []string{
		"HTTP/1.1 204 No Content\r\nContent-Length: 45", "HTTP/1.1 304 Not Modified\r\nTransfer-Encoding: chunked",
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close", "HTTP/1.0 200 OK\r\nContent-Length: 0",
		"HTTP/1.1 101 Switching Protocols",
	} {
		g := newRig(t, Config{})
		done := g.start("GET")
		g.accept().respond(head + "\r\n\r\n").wantClosed()
		g.wantBody(done, "")
	}
}

func TestALateResponseReachesNoRequest(t *testing.T) {
	for _, begun := range []string{"", "HTTP/1.", "HTTP/1.1 200 OK\r\nCont", "HTTP/1.1 102 Processing\r\n\r\n"} {
		for _, timeout := range []time.Duration{0, 1, 2 * watchAfter} {
			t.Run(fmt.Sprintf("%q/%v", begun, timeout), func(t *testing.T) {
				g := newRig(t, Config{})
				p := g.overNewConnection()
				g.timeout = timeout
				ctx, cancel := context.WithCancelCause(t.Context())
				defer cancel(nil)
				began, want := time.Now(), errTimeout
				done := g.send(request(ctx, "GET", "http://backend/"))
				p.respond(begun)
				if timeout == 0 {
					want = errors.New("the client hung up")
					cancel(want)
				}
				g.wantError(done, want)
				if time.Since(began) < timeout {
					t.Error("the timeout was early")
				}
				p.wantClosed()
				g.timeout = 0
				g.overNewConnection()
			})
		}
	}
}

func TestAnAbandonedBodyReachesNoRequest(t *testing.T) {
	for _, how := range []string{"cancel", "close", "close during a read"} {
		t.Run(how, func(t *testing.T) {
			g := newRig(t, Config{})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			done := g.send(request(ctx, "GET", "http://backend/"))
			p := g.accept().respond("HTTP/1.1 200 OK\r\nContent-Length: 45\r\n\r\n")
			body := await(t, "response", done).res.Body
			switch how {
			case "cancel":
				cancel()
				p.wantClosed() // although nothing reads the body
			case "close":
				body.Close()
			default:
				go body.Close()
			}
			want := map[string]error{"cancel": context.Canceled, "close": http.ErrBodyReadAfterClose}[how]
			if _, err := io.ReadAll(body); err == nil || want != nil && !errors.Is(err, want) {
				t.Errorf("the body ended with %v", err)
			}
			p.wantClosed()
			g.overNewConnection()
		})
	}
}

// deadlineSpy records the last read deadline.
type deadlineSpy struct {
	net.Conn
	last time.Time
}

func (s *deadlineSpy) SetReadDeadline(t time.Time) error {
	s.last = t
	return s.Conn.SetReadDeadline(t)
}

func TestTheLimitsOfTheHeadSpareTheBody(t *testing.T) {
	g := newRig(t, Config{ResponseTimeout: time.Hour, HeadBytes: 100})
	p, spy := g.overNewConnection(), &deadlineSpy{}
	spy.Conn, g.pool.idle[0].socket = g.pool.idle[0].socket, spy
	done := g.start("GET")
	p.respond(framings["large"].response)
	g.wantBody(done, framings["large"].body)
	if !spy.last.IsZero() {
		t.Errorf("the body had the deadline %v", spy.last)
	}
	done = g.start("GET")
	p.respond("HTTP/1.1 200 OK\r\n" + strings.Repeat("Name: value\r\n", 10))
	g.wantError(done, errHeadTooLarge)
}

func TestOnlyAnUnansweredIdempotentRequestOnAReusedConnectionIsStale(t *testing.T) {
	for _, tc := range []struct {
		method, field, sent string
		want                error
	}{
		{"GET", "Accept", "", ErrStale}, {"POST", "Idempotency-Key", "", ErrStale},
		{"POST", "Accept", "", io.EOF}, {"GET", "Accept", "HTTP/1.1 200 OK\r\n", io.ErrUnexpectedEOF},
	} {
		g := newRig(t, Config{})
		r := request(t.Context(), tc.method, "http://backend/")
		r.Header.Set(tc.field, "1")
		p := g.overNewConnection()
		done := g.send(r)
		p.respond(tc.sent).Close()
		g.wantError(done, tc.want)

		done = g.send(r)
		g.accept().respond("").Close()
		g.wantError(done, io.EOF)
	}
}

func TestARequestThatWasNotWrittenIsStale(t *testing.T) {
	g := newRig(t, Config{})
	p := g.overNewConnection()
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { p.Close() }})
	g.wantError(g.send(request(ctx, "POST", "http://backend/")), ErrStale)
}

func TestAWriteToAFullSocketEnds(t *testing.T) {
	for timeout, want := range map[time.Duration]error{0: context.Canceled, watchAfter: errTimeout} {
		g := newRig(t, Config{})
		g.overNewConnection()
		g.pool.idle[0].raw.Control(func(fd uintptr) {
			for socket.WriteNow(fd, make([]byte, 16)) > 0 {
			}
		})
		ctx, cancel := context.WithCancel(t.Context())
		g.timeout = timeout
		if timeout == 0 {
			ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { cancel() }})
		}
		g.wantError(g.send(request(ctx, "GET", "http://backend/")), want)
		cancel()
	}
}

func TestIdleConnections(t *testing.T) {
	t.Run("closed by the backend", func(t *testing.T) {
		g := newRig(t, Config{})
		g.overNewConnection().Close()
		p := g.overNewConnection()
		g.pool.sweep() // keeps it, and schedules the next sweep
		p.CloseWrite()
		p.wantClosed()
	})
	t.Run("expired", func(t *testing.T) {
		newRig(t, Config{IdleTimeout: time.Millisecond}).overNewConnection().wantClosed()
	})
	t.Run("expired before a sweep", func(t *testing.T) {
		g := newRig(t, Config{IdleTimeout: time.Hour})
		p := g.overNewConnection()
		g.pool.mu.Lock()
		g.pool.idle[0].idleSince = time.Now().Add(-time.Hour)
		g.pool.mu.Unlock()
		g.overNewConnection()
		p.wantClosed()
	})
	for name, idleMax := range map[string]int{"too many": 1, "closed by the caller": 2} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, Config{IdleMax: idleMax})
			done := g.start("GET")
			busy := g.accept().respond("")
			idle := g.overNewConnection()
			if idleMax > 1 {
				g.CloseIdleConnections()
				idle.wantClosed()
			}
			io.WriteString(busy, okWith("a"))
			g.wantBody(done, "a")
			busy.wantClosed()
		})
	}
}

func TestASlowDialDelaysNoRequest(t *testing.T) {
	g := newRig(t, Config{})
	first := g.start("GET")
	p := g.accept().respond("")
	dial, dialing, proceed := g.pool.dial, make(chan bool), make(chan bool)
	g.pool.dial = func(ctx context.Context) (net.Conn, error) {
		dialing <- true
		<-proceed
		return dial(ctx)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancelled := g.send(request(ctx, "GET", "http://backend/"))
	<-dialing
	cancel()
	g.wantError(cancelled, context.Canceled)

	second := g.start("GET")
	<-dialing
	io.WriteString(p, okWith("1"))
	g.wantBody(first, "1")
	p.respond(okWith("2"))
	g.wantBody(second, "2")

	g.CloseIdleConnections()
	close(proceed)
	g.accept().wantClosed()
	g.accept().wantClosed()
}

func TestABackendThatClosesEveryConnectionCausesNoEndlessDialing(t *testing.T) {
	g := newRig(t, Config{})
	dials := make(chan chan net.Conn, 8)
	g.pool.dial = func(context.Context) (net.Conn, error) {
		result := make(chan net.Conn)
		dials <- result
		return <-result, nil
	}
	closed := func() net.Conn {
		near, far := socketPair()
		far.Close()
		return near
	}
	ctx, cancel := context.WithCancel(t.Context())
	done, spare := g.send(request(ctx, "GET", "http://backend/")), <-dials
	cancel()
	g.wantError(done, context.Canceled)

	done, own := g.start("GET"), <-dials
	spare <- closed()
	g.wantError(done, io.EOF)
	own <- closed()
}

func TestConcurrentRequestsGetTheirOwnResponses(t *testing.T) {
	bodyOf := func(id int) string { return strings.Repeat(strconv.Itoa(id), 1+id%2*2000) }
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.URL.RawQuery)
		io.WriteString(w, bodyOf(id))
	}))
	defer backend.Close()
	client := New(Config{IdleMax: 4, Dial: func(context.Context) (net.Conn, error) { return net.Dial("tcp", backend.Listener.Addr().String()) }})
	defer client.CloseIdleConnections()
	var wg sync.WaitGroup
	for worker := range 8 {
		wg.Go(func() {
			for id := worker; id < 2000; id += 8 {
				hangsUp, patience := id%3 == 0, generous
				if hangsUp {
					patience = time.Duration(id) * time.Microsecond / 4
				}
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				var got []byte
				res, err := client.RoundTrip(request(ctx, "GET", fmt.Sprint(backend.URL, "?", id)))
				if err == nil {
					got, err = io.ReadAll(res.Body)
				}
				cancel()
				if err == nil && string(got) != bodyOf(id) || err != nil && !hangsUp {
					t.Errorf("request %d got %.20q, %v", id, got, err)
				}
			}
		})
	}
	wg.Wait()
}
