//go:build unix

package httpclient

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// arrived is a body in memory.
type arrived struct{ io.Reader }

func (arrived) Arrived() bool { return true }
func (arrived) Close() error  { return nil }

func (g *rig) post(body io.ReadCloser, length int64) *http.Request {
	r := request(g.t.Context(), "POST", "http://backend/")
	r.Body, r.ContentLength = body, length
	return r
}

// pending returns a body that arrives as the test writes it.
func pending(t *testing.T) (io.ReadCloser, *io.PipeWriter) {
	body, client := io.Pipe()
	t.Cleanup(func() { client.Close() })
	return body, client
}

func (p *peer) readHead() *http.Request {
	p.t.Helper()
	r, err := http.ReadRequest(p.in)
	if err != nil {
		p.t.Fatal(err)
	}
	return r
}

func (p *peer) wantInput(from io.Reader, want string) {
	p.t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		p.t.Fatalf("the backend got %.200q, %v; want %.200q", got, err, want)
	}
}

func TestABodyIsFramedAsByNetHTTP(t *testing.T) {
	readers := map[string]func(string) io.ReadCloser{
		"arrived":       func(s string) io.ReadCloser { return arrived{strings.NewReader(s)} },
		"streamed":      func(s string) io.ReadCloser { return io.NopCloser(iotest.HalfReader(strings.NewReader(s))) },
		"EOF with data": func(s string) io.ReadCloser { return io.NopCloser(iotest.DataErrReader(strings.NewReader(s))) },
	}
	summary := func(in *bufio.Reader) string {
		r, err := http.ReadRequest(in)
		if err != nil {
			return err.Error()
		}
		body, err := io.ReadAll(r.Body)
		return fmt.Sprint(r.Method, r.Header, r.ContentLength, r.TransferEncoding, r.Close, r.Trailer, err, string(body))
	}
	for name, reader := range readers {
		for _, size := range []int{0, 1, requestBytesMax - 100, requestBytesMax, pieceBytes, 3*pieceBytes + 1} {
			for _, framing := range []string{"length", "chunks", "trailers"} {
				t.Run(fmt.Sprint(name, "/", size, "/", framing), func(t *testing.T) {
					g, text := newRig(t, Config{}), strings.Repeat("0123456789", size/10+1)[:size]
					build := func() *http.Request {
						r := g.post(reader(text), -1)
						r.Header["Content-Length"], r.Header["Transfer-Encoding"] = []string{"7"}, []string{"gzip"}
						switch framing {
						case "length":
							r.ContentLength = int64(size)
						case "trailers":
							r.Trailer = http.Header{"Sum": {"1"}, "Another": {"2", "3"}}
						}
						return r
					}
					var reference bytes.Buffer
					build().Write(&reference)
					p := g.overNewConnection()
					done := g.send(build())
					if got, want := summary(p.in), summary(bufio.NewReader(&reference)); got != want {
						t.Errorf("got  %.200s\nwant %.200s", got, want)
					}
					io.WriteString(p, okWith("a"))
					g.wantBody(done, "a")
				})
			}
		}
	}
}

func TestOnlyAnEmptyBodyLosesItsChunks(t *testing.T) {
	for _, tc := range []struct{ method, want string }{{"GET", "\r\n"}, {"POST", chunkedField + "\r\n0\r\n\r\n"}} {
		var head requestHead
		r := request(t.Context(), tc.method, "http://backend/")
		r.Body, r.ContentLength = arrived{strings.NewReader("")}, -1
		head.encode(r)
		u := &upload{head: &head, length: -1}
		end := u.chunk(new(piece), 0, true)
		if got, want := string(head.bytes)+string(end), tc.method+" / HTTP/1.1\r\nHost: backend\r\n"+tc.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestABodyOfAnotherLengthSmugglesNothing(t *testing.T) {
	const smuggled = "GET /admin HTTP/1.1\r\nHost: backend\r\n\r\n"
	failure := errors.New("the client has stalled")
	for name, tc := range map[string]struct {
		body   io.ReadCloser
		length int64
		want   error
	}{
		"short, arrived":   {arrived{strings.NewReader("ab")}, 3, errBodyLength},
		"long, arrived":    {arrived{strings.NewReader("ab" + smuggled)}, 2, errBodyLength},
		"failing, arrived": {arrived{iotest.ErrReader(failure)}, 2, failure},
		"short":            {io.NopCloser(strings.NewReader("ab")), 3, errBodyLength},
		"failing":          {io.NopCloser(io.MultiReader(strings.NewReader("ab"), iotest.ErrReader(failure))), 3, failure},
		"failing chunks":   {io.NopCloser(io.MultiReader(strings.NewReader("ab"), iotest.ErrReader(failure))), -1, failure},
	} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, Config{})
			p := g.overNewConnection()
			g.wantError(g.send(g.post(tc.body, tc.length)), tc.want)
			if got, err := io.ReadAll(p.in); err != nil || bytes.Contains(got, []byte("admin")) || bytes.HasSuffix(got, []byte("\r\n0\r\n\r\n")) {
				t.Errorf("the backend got %q, %v", got, err)
			}
		})
	}
	t.Run("long", func(t *testing.T) {
		g := newRig(t, Config{})
		done := g.send(g.post(io.NopCloser(strings.NewReader("ab"+smuggled)), 2))
		p := g.accept().respond(okWith("a"))
		g.wantBody(done, "a")
		g.CloseIdleConnections()
		if rest, _ := io.ReadAll(p.in); string(rest) != "ab" {
			t.Errorf("the backend got %q", rest)
		}
	})
}

func TestTheNameOfATrailerAddsNoHeader(t *testing.T) {
	for name, valid := range map[string]bool{"Sum": true, "Sum\r\nAdmin: 1": false, "": false} {
		r := request(t.Context(), "POST", "http://backend/")
		r.Body, r.ContentLength, r.Trailer = arrived{strings.NewReader("a")}, -1, http.Header{name: {"1"}}
		var head requestHead
		if err := head.encode(r); (err == nil) != valid {
			t.Errorf("%q: got %v and %q", name, err, head.bytes)
		}
	}
}

func TestAnEarlyResponseArrivesAndEndsItsConnection(t *testing.T) {
	for name, f := range framings {
		if f.method == "HEAD" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			g := newRig(t, Config{})
			p := g.overNewConnection()
			body, _ := pending(t)
			done := g.send(g.post(body, 10))
			p.respond(f.response)
			if res := g.wantBody(done, f.body); PlainOf(res) != nil {
				t.Error("the response may be recycled, although the upload has its request")
			}
			p.wantClosed()
			g.overNewConnection()
		})
	}
}

func TestARefusalSurvivesTheFailedUpload(t *testing.T) {
	g := newRig(t, Config{})
	done := g.send(g.post(io.NopCloser(bytes.NewReader(make([]byte, 8<<20))), 8<<20))
	g.accept().respond(okWith("too large")).Close()
	g.wantBody(done, "too large")
}

func TestBothSidesCanStream(t *testing.T) {
	g := newRig(t, Config{})
	body, client := pending(t)
	done := g.send(g.post(body, -1))
	p := g.accept()
	r := p.readHead()
	io.WriteString(p, chunkedHead)
	res := await(t, "response", done).res
	for _, word := range []string{"a", "b"} {
		io.WriteString(client, word)
		p.wantInput(r.Body, word)
		io.WriteString(p, "1\r\n"+word+"\r\n")
		p.wantInput(res.Body, word)
	}
}

func TestTheTimeoutRunsFromTheEndOfTheUpload(t *testing.T) {
	const timeout = 2 * watchAfter
	g := newRig(t, Config{ResponseTimeout: timeout})
	body, client := pending(t)
	done := g.send(g.post(body, 1))
	p := g.accept()
	p.readHead()
	select {
	case r := <-done:
		t.Fatalf("the request ended during its upload: %v", r.err)
	case <-time.After(3 * timeout):
	}
	ended := time.Now()
	io.WriteString(client, "a")
	g.wantError(done, errTimeout)
	if time.Since(ended) < timeout {
		t.Error("the timeout was early")
	}
}

func TestABodyWaitsForContinue(t *testing.T) {
	start := func(t *testing.T) (*rig, *peer, <-chan result) {
		g := newRig(t, Config{})
		r := g.post(arrived{strings.NewReader("body")}, 4)
		r.Header.Set("Expect", "100-continue")
		done := g.send(r)
		p := g.accept()
		p.readHead()
		return g, p, done
	}
	for name, interim := range map[string]string{"invited": "HTTP/1.1 100 Continue\r\n\r\n", "ignored": ""} {
		t.Run(name, func(t *testing.T) {
			g, p, done := start(t)
			io.WriteString(p, interim)
			p.wantInput(p.in, "body")
			io.WriteString(p, okWith("a"))
			g.wantBody(done, "a")
		})
	}
	for name, field := range map[string]string{"refused": "", "refused and closed": "Connection: close\r\n"} {
		t.Run(name, func(t *testing.T) {
			g, p, done := start(t)
			io.WriteString(p, "HTTP/1.1 401 No\r\n"+field+"Content-Length: 2\r\n\r\nno")
			g.wantBody(done, "no")
			p.wantClosed()
		})
	}
}

func TestARequestWithABodyIsNeverStale(t *testing.T) {
	for _, body := range []io.ReadCloser{arrived{strings.NewReader("a")}, io.NopCloser(strings.NewReader("a"))} {
		g := newRig(t, Config{})
		p, r := g.overNewConnection(), g.post(body, 1)
		r.Header.Set("Idempotency-Key", "1")
		done := g.send(r)
		p.respond("").CloseWrite()
		g.wantError(done, io.EOF)
	}
}

// The proxy can then send the request to another backend.
func TestABodyStaysUnreadWithoutAConnection(t *testing.T) {
	g, refused, body := newRig(t, Config{}), errors.New("refused"), strings.NewReader("a")
	g.overNewConnection().Close()
	g.pool.dial = func(context.Context) (net.Conn, error) { return nil, refused }
	g.wantError(g.send(g.post(arrived{body}, 1)), refused)
	if body.Len() != 1 {
		t.Error("the body was read")
	}
}

func TestAPostAvoidsAConnectionThatMayBeClosing(t *testing.T) {
	g := newRig(t, Config{})
	old := g.overNewConnection()
	age := func() {
		g.pool.mu.Lock()
		defer g.pool.mu.Unlock()
		g.pool.idle[0].idleSince = time.Now().Add(-safeIdle)
	}
	age()
	done := g.start("GET")
	old.respond(okWith("old"))
	g.wantBody(done, "old")
	age()
	done = g.start("POST")
	old.wantClosed()
	g.accept().respond(okWith("new"))
	g.wantBody(done, "new")
}

func TestATunnelOutlastsItsRequest(t *testing.T) {
	g := newRig(t, Config{ResponseTimeout: time.Hour})
	ctx, cancel := context.WithCancel(t.Context())
	done := g.send(request(ctx, "GET", "http://backend/"))
	p := g.accept().respond("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nearly")
	back := await(t, "response", done).res.Body.(tunnel)
	cancel()
	p.wantInput(back, "early")
	io.WriteString(back, "up")
	p.wantInput(p.in, "up")
	back.CloseWrite()
	p.wantClosed()
	io.WriteString(p, "late")
	p.wantInput(back, "late")
	back.Close()
}

// A backend may acknowledge a request before it reads the body.
func TestAnUploadThatEndsJustAfterItsResponseIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &upload{done: make(chan struct{})}
		time.AfterFunc(lastWriteTimeout/2, func() { close(u.done) })
		if !u.succeeded() {
			t.Error("the upload was aborted")
		}
	})
}
