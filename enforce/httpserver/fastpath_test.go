package httpserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// script is a fake connection that delivers the given pieces and then nothing more, and records the
// server's output.
type script struct {
	pieces [][]byte
	mu     sync.Mutex
	got    bytes.Buffer // guarded by mu
	closed chan struct{}
	once   sync.Once
}

func (s *script) Read(p []byte) (int, error) {
	if len(s.pieces) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.pieces[0])
	if s.pieces[0] = s.pieces[0][n:]; len(s.pieces[0]) == 0 {
		s.pieces = s.pieces[1:]
	}
	return n, nil
}

func (s *script) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.got.Write(p)
}

func (s *script) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

func (*script) LocalAddr() net.Addr              { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2), Port: 80} }
func (*script) RemoteAddr() net.Addr             { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1234} }
func (*script) SetDeadline(time.Time) error      { return nil }
func (*script) SetReadDeadline(time.Time) error  { return nil }
func (*script) SetWriteDeadline(time.Time) error { return nil }

// scripts is a listener that accepts script connections.
type scripts struct {
	conns chan net.Conn
	over  context.Context
	close context.CancelFunc
}

func (l *scripts) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.over.Done():
		return nil, net.ErrClosed
	}
}

func (l *scripts) Close() error { l.close(); return nil }
func (*scripts) Addr() net.Addr { return &net.TCPAddr{} }

// fastResponses counts the requests that were served on the fast path.
var fastResponses atomic.Int64

// echoRequest responds with everything that a handler can see of a request, in several styles of
// response.
func echoRequest(w http.ResponseWriter, r *http.Request) {
	if r.Context().Value(http.ServerContextKey) == nil {
		fastResponses.Add(1)
	}
	defer Release(w)
	body, err := io.ReadAll(r.Body)
	var fields []string
	for name, v := range r.Header {
		fields = append(fields, fmt.Sprintf("%q=%q", name, v))
	}
	slices.Sort(fields)
	target := *r.URL
	target.User = nil // a pointer; RequestURI has its text
	seen := fmt.Sprintf("%q %q %#v %q %q %q %v %v %v %d %v %q %v %q", r.Method, r.RequestURI, target, r.Proto, r.Host, r.RemoteAddr,
		r.Close, r.TransferEncoding, r.TLS, r.ContentLength, r.Trailer, body, err != nil, fields)
	h := fnv.New64()
	io.WriteString(h, seen)
	w.Header()["X-Seen"] = []string{fmt.Sprintf("%x", h.Sum64())}
	switch r.URL.Path {
	case "/empty":
	case "/204":
		w.WriteHeader(http.StatusNoContent)
	case "/403":
		w.WriteHeader(http.StatusForbidden)
		w.Header()["X-Late"] = []string{"must not be sent"}
	case "/last":
		w.Header()["Connection"] = []string{"close"}
	case "/abort":
		panic(http.ErrAbortHandler)
	default:
		w.Header()["Content-Type"] = []string{"text/plain"}
		w.Header()["X-Lines"] = []string{"a\r\nb", "c"}
		fmt.Fprintf(w, "%.1000s", seen)
	}
}

type fastFunc struct{ http.HandlerFunc }

func (fastFunc) FastPathAwaitsBodies() bool { return false }

// onPath returns h with or without the fast path.
func onPath(fast bool, h http.HandlerFunc) http.Handler {
	if fast {
		return fastFunc{h}
	}
	return h
}

// serverPair is one server with the fast path, and one that uses only net/http.
type serverPair struct{ fast, plain *scripts }

const pairHeaderBytes = 5000

func newServerPair(t testing.TB, h http.HandlerFunc) serverPair {
	start := func(fast bool) *scripts {
		cfg := Config{HeaderBytes: pairHeaderBytes, HeaderTimeout: time.Minute, IdleTimeout: time.Hour, WriteStall: time.Minute}
		s, err := New(cfg, onPath(fast, h), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		l, done := &scripts{conns: make(chan net.Conn)}, make(chan error, 1)
		l.over, l.close = context.WithCancel(context.Background())
		go func() { done <- s.Serve(l) }()
		t.Cleanup(func() {
			s.Close()
			if err := <-done; !errors.Is(err, http.ErrServerClosed) {
				t.Error(err)
			}
		})
		return l
	}
	return serverPair{fast: start(true), plain: start(false)}
}

// ask sends pieces on a new connection, and returns the server's entire output.
func (l *scripts) ask(pieces [][]byte) string {
	c := &script{pieces: slices.Clone(pieces), closed: make(chan struct{})}
	l.conns <- c
	<-c.closed
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.got.String()
}

var dateField = regexp.MustCompile(`Date: \w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT`)

// normalizeResponses replaces the time in the Date headers.
func normalizeResponses(text string) string {
	return dateField.ReplaceAllLiteralString(text, "Date: now")
}

// badRequest is the response with which net/http closes a connection that it cannot parse.
const badRequest = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n400 Bad Request"

// same asserts that the fast path and net/http send the same responses until the connection ends.
// One permitted difference is a final 400 for a framing error after a response. net/http closes
// silently instead if it cannot read four more bytes, which depends on how the input is split into
// reads, and the fast path splits it differently. The other is a 431 for a head that is more than
// 4 KiB over the limit: net/http tolerates up to 4 KiB more if it has served the previous request.
func (tw serverPair) same(t interface{ Fatalf(string, ...any) }, pieces [][]byte) {
	whole := bytes.Join(pieces, nil)
	if bytes.HasPrefix(whole, []byte("PRI ")) {
		return // the timing of HTTP/2 frames is not deterministic
	}
	got, want := tw.fast.ask(pieces), tw.plain.ask(pieces)
	if normalizeResponses(got) == normalizeResponses(want) {
		return
	}
	if before, _, tooLarge := strings.Cut(got, "HTTP/1.1 431 "); tooLarge && before != "" &&
		slices.ContainsFunc(bytes.SplitAfter(whole, []byte("\r\n\r\n")), func(head []byte) bool { return len(head) >= pairHeaderBytes+4096 }) &&
		strings.HasPrefix(normalizeResponses(want), normalizeResponses(before)) {
		return
	}
	gotBefore, wantBefore := strings.TrimSuffix(got, badRequest), strings.TrimSuffix(want, badRequest)
	if wantBefore != "" && normalizeResponses(gotBefore) == normalizeResponses(wantBefore) {
		return
	}
	t.Fatalf("to %q in %d pieces:\n%q\nwant\n%q", whole, len(pieces), got, want)
}

// plainHeads is the number of entries in heads that qualify for the fast path.
const plainHeads = 15

var heads = []string{
	"GET / HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET /empty?x;y HTTP/1.1\r\nHost: a.example:80\r\nX-Original-URI: /a\r\nx-original-uri: /b\r\nAccept: */*\r\n\r\n",
	"POST /204 HTTP/1.1\r\nHost: [::1]\r\nContent-Length: 0\r\nConnection: Keep-Alive\r\n\r\n",
	"DELETE /403 HTTP/1.1\r\nHost: a\r\nPragma: no-cache\r\nTrailer: X\r\n\r\n",
	"GET /last HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET /abort HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET //b/c HTTP/1.1\r\nHost: a\r\nUpgrade: h2c\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX: \xff\t \r\n\r\n",
	"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello",
	"GET / HTTP/1.0\r\nHost: a\r\n\r\n",
	"HEAD / HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
	"\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET /a%2fb/é*#? HTTP/1.1\r\nhOST:a\r\nX:\r\nY: 1\r\nx: 2\r\n\r\n",
	"GET /? HTTP/1.1\r\nHost: a\r\n" + strings.Repeat("X: "+strings.Repeat("x", 40)+"\r\n", fastFieldsMax-1) + "\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\n" + strings.Repeat("X: x\r\n", fastFieldsMax) + "\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nConnection: clo\u017fe\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
	"GET /?a b HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX: a\rb\r\n\r\n",
	"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\na",
	"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 0000000000000000001\r\n\r\na",
	"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\ncontent-length: 1\r\n\r\na",
	"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
	"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTrailer: X\r\n\r\n5\r\nhello\r\n0\r\nX: y\r\n\r\n",
	"POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\nhello",
	"GET / HTTP/1.1\r\nHost: a\r\nExpect: a cake\r\n\r\n",
	"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n",
	"CONNECT a:80 HTTP/1.1\r\nHost: a:80\r\n\r\n",
	"CONNECT /x HTTP/1.1\r\nHost: a:80\r\n\r\n",
	"CONNECT  HTTP/1.1\r\nHost: a:80\r\n\r\n",
	"GET http://b/ HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nConnection: x\r\nConnection: close\r\n\r\n",
	"GET / HTTP/1.0\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
	"GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
	"GET / HTTP/1.2\r\nHost: a\r\n\r\n",
	"GET / HTTP/2.0\r\nHost: a\r\n\r\n",
	"GET / HTTP/1.1\r\n\r\n",
	"GET / HTTP/1.1\r\nHost:\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a b\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX y: z\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX : z\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\n: z\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX: \x01\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nContent-Length: x\r\n\r\n",
	"GET /%zz HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET /\x7f HTTP/1.1\r\nHost: a\r\n\r\n",
	"G?T / HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET / HTTP/1.1\nHost: a\n\n",
	"GET / HTTP/1.1\r\nHost: a\r\n b\r\n\r\n",
	"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("x", 4990) + "\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("x", 7000) + "\r\n\r\n",
	"nonsense", "G", "",
	// An incomplete head. When it follows the first head in this list, a parser that confused its
	// end with its middle would take it for complete.
	strings.Repeat("x", 27) + "GET / HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("x", 20) + "\r\n",
}

func TestPlainRequestsAloneTakeTheFastPath(t *testing.T) {
	tw := newServerPair(t, echoRequest)
	for i, h := range heads {
		before := fastResponses.Load()
		tw.fast.ask([][]byte{[]byte(h)})
		if got := fastResponses.Load() - before; (got == 1) != (i < plainHeads) {
			t.Errorf("%q: %d by the fast path", h, got)
		}
	}
}

func TestTheFastPathAnswersLikeNetHTTP(t *testing.T) {
	tw := newServerPair(t, echoRequest)
	for _, h := range heads {
		tw.same(t, [][]byte{[]byte(h)})
		tw.same(t, [][]byte{[]byte(heads[0] + h)})
		tw.same(t, [][]byte{[]byte(heads[0] + h + heads[1])})
		tw.same(t, [][]byte{[]byte(heads[0]), []byte(h[:len(h)/2]), []byte(h[len(h)/2:] + heads[1])})
	}
	rapid.Check(t, func(t *rapid.T) {
		text := []byte(strings.Join(rapid.SliceOfN(rapid.SampledFrom(heads), 1, 5).Draw(t, "heads"), ""))
		if at := rapid.IntRange(0, 4*len(text)).Draw(t, "at"); at < len(text) {
			text[at] = rapid.SampledFrom([]byte("\r\n :,;/%x1\x00\xff")).Draw(t, "byte")
		}
		var pieces [][]byte
		for len(text) > 0 {
			n := rapid.IntRange(1, len(text)).Draw(t, "n")
			pieces, text = append(pieces, text[:n]), text[n:]
		}
		tw.same(t, pieces)
	})
}

// FuzzFastPath checks that any input gets the same responses from the fast path as from net/http.
func FuzzFastPath(f *testing.F) {
	for _, h := range heads {
		f.Add([]byte(heads[1]+h+heads[0]), uint16(len(heads[1])+len(h)/2))
		f.Add([]byte(h), uint16(0))
	}
	f.Add([]byte(heads[0]+"GET / HTTP/1.1\r\nHost: a\r\nX: "+strings.Repeat("x", 10_000)+"\r\n\r\n"), uint16(0))
	tw := newServerPair(f, echoRequest)
	f.Fuzz(func(t *testing.T, data []byte, cut uint16) {
		at := min(int(cut), len(data))
		pieces := [][]byte{data[:at], data[at:]}
		tw.same(t, slices.DeleteFunc(pieces, func(p []byte) bool { return len(p) == 0 }))
	})
}

// panicsOnRead stands in for a fault in the code that reads a request.
type panicsOnRead struct{ *script }

func (panicsOnRead) Read([]byte) (int, error) { panic("a fault") }

func TestAPanicWhileReadingEndsOnlyItsConnection(t *testing.T) {
	pair := newServerPair(t, echoRequest)
	faulty := panicsOnRead{&script{closed: make(chan struct{})}}
	pair.fast.conns <- faulty
	<-faulty.closed
	if got := pair.fast.ask([][]byte{[]byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n")}); !strings.HasPrefix(got, "HTTP/1.1 200 ") {
		t.Errorf("the next connection got %q", got)
	}
}
