package gate_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/subak-io/subak/enforce/gate"
)

// eventually polls until a condition holds, for tests that depend on real sockets or goroutines.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

// plainClient returns a client for HTTP/1.1, or for HTTP/2 without TLS.
func plainClient(t *testing.T, major int) *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols), MaxIdleConnsPerHost: 64}
	transport.Protocols.SetHTTP1(major == 1)
	transport.Protocols.SetUnencryptedHTTP2(major == 2)
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func post(client *http.Client, to string, body io.Reader) (status int) {
	res, err := client.Post(to, "text/plain", body)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	io.Copy(io.Discard, res.Body)
	return res.StatusCode
}

// nginxBefore runs nginx with HTTP/2 in front of an origin. It ends each connection after ten requests.
func nginxBefore(t *testing.T, origin *url.URL) *url.URL {
	program, err := exec.LookPath("nginx")
	if err != nil {
		t.Fatal("needs nginx; make setup installs it")
	}
	dir := t.TempDir()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
	conf := fmt.Sprintf(`daemon off; master_process off; pid pid; error_log stderr error; events {}
http {
  access_log off; client_max_body_size 0; client_body_buffer_size 4m; keepalive_requests 10;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server { listen %s http2; location / { proxy_pass %s; } }
}`, ln.Addr(), origin)
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-e", "stderr", "-p", dir, "-c", "conf")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	eventually(t, "nginx", func() bool {
		c, err := net.Dial("tcp", ln.Addr().String())
		return err == nil && c.Close() == nil
	})
	return &url.URL{Scheme: "h2c", Host: ln.Addr().String()}
}

func TestEveryPostReachesARealNginxOnceThoughItEndsConnections(t *testing.T) {
	const clients, each = 8, 40
	bodyOf := func(path string) string {
		if strings.HasSuffix(path, "/7") {
			return strings.Repeat(path, 3<<20/len(path)) // larger than the replay buffer
		}
		if strings.HasSuffix(path, "1") || strings.HasSuffix(path, "4") {
			return ""
		}
		return strings.Repeat(path, 500)
	}
	var seen sync.Map
	nginx := nginxBefore(t, origin(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, twice := seen.LoadOrStore(r.URL.Path, true); twice || string(body) != bodyOf(r.URL.Path) {
			t.Errorf("%s: seen before: %v; %d bytes", r.URL.Path, twice, len(body))
		}
	}))
	deps := newFixture(t, 1e4, 1e4).deps()
	deps.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	g, err := gate.New(gate.Config{Backends: to(nginx), OnUnknown: gate.UnknownAllow}, deps)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	u := serve(t, g)
	var failed atomic.Int64
	var all sync.WaitGroup
	for c := range clients {
		client := plainClient(t, 1+c%2)
		all.Go(func() {
			for i := range each {
				path := fmt.Sprintf("/%d/%d", c, i)
				var body io.Reader = strings.NewReader(bodyOf(path))
				if i%3 == 0 {
					body = io.MultiReader(body) // of unknown length
				}
				if post(client, u.String()+path, body) != http.StatusOK {
					failed.Add(1)
				}
			}
		})
	}
	all.Wait()
	if n := failed.Load(); n > 0 {
		t.Fatalf("%d of %d failed", n, clients*each)
	}
	if metric(t, collector(g), "budget_gate_resends_total") == 0 {
		t.Error("nginx turned no request away")
	}
}

// bodiless starts an HTTP/2 backend for requests without a body. It calls end for each stream, with
// n counting from 1, and responds with 200 unless end returns true.
func bodiless(t *testing.T, end func(f *http2.Framer, stream uint32, n int64) (ended bool)) (u *url.URL, streams *atomic.Int64) {
	streams = new(atomic.Int64)
	return serveFrames(t, func(f *http2.Framer) {
		for frame, err := f.ReadFrame(); err == nil; frame, err = f.ReadFrame() {
			if head, ok := frame.(*http2.HeadersFrame); ok && !end(f, head.StreamID, streams.Add(1)) {
				answer200(f, head.StreamID)
			}
		}
	}), streams
}

func TestARequestWithoutABodyIsSentAgainSoonAndNotForEver(t *testing.T) {
	for name, tc := range map[string]struct {
		code           http2.ErrCode
		times, streams int64
		status         int
	}{
		"refused":                 {http2.ErrCodeRefusedStream, 6, 7, 200}, // net/http alone would pause for 31 s
		"always a protocol error": {http2.ErrCodeProtocol, 999, 64, 502},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			backend, streams := bodiless(t, func(f *http2.Framer, id uint32, n int64) bool {
				return n <= tc.times && f.WriteRSTStream(id, tc.code) == nil
			})
			client := plainClient(t, 1)
			client.Timeout = 20 * time.Second
			status := post(client, serve(t, newFixture(t, 10, 10).gate(gate.Config{Backends: to(backend)})).String(), nil)
			if status != tc.status || streams.Load() != tc.streams {
				t.Errorf("status %d after %d streams, want %d after %d", status, streams.Load(), tc.status, tc.streams)
			}
		})
	}
}

// serveFrames serves each connection of HTTP/2 without TLS, after its preface.
func serveFrames(t *testing.T, handle func(*http2.Framer)) *url.URL {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() {
				defer c.Close()
				io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
				f := http2.NewFramer(c, c)
				f.WriteSettings()
				handle(f)
			}()
		}
	}()
	return &url.URL{Scheme: "h2c", Host: ln.Addr().String()}
}

func answer200(f *http2.Framer, stream uint32) {
	const status200 = 0x88 // RFC 7541, appendix A
	f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte{status200}, EndHeaders: true, EndStream: true})
}

// framed starts an HTTP/2 backend. It calls begun at the first DATA frame of each stream, with n
// counting from 1. Unless begun returns true, the stream gets 200 after its body.
func framed(t *testing.T, begun func(f *http2.Framer, stream uint32, n int64) (ended bool)) (u *url.URL, streams *atomic.Int64, bodies chan string) {
	streams, bodies = new(atomic.Int64), make(chan string, 1)
	return serveFrames(t, func(f *http2.Framer) {
		open := map[uint32]*bytes.Buffer{}
		for frame, err := f.ReadFrame(); err == nil; frame, err = f.ReadFrame() {
			data, ok := frame.(*http2.DataFrame)
			if !ok {
				continue
			}
			id := data.StreamID
			if _, known := open[id]; !known {
				open[id] = nil
				if !begun(f, id, streams.Add(1)) {
					open[id] = new(bytes.Buffer)
				}
			}
			if body := open[id]; body != nil {
				body.Write(data.Data())
				if data.StreamEnded() {
					bodies <- body.String()
					answer200(f, id)
				}
			}
		}
	}), streams, bodies
}

func TestOnlyWhatABackendDeclaresUnprocessedIsSentAgain(t *testing.T) {
	reset := func(code http2.ErrCode) func(*http2.Framer, uint32) {
		return func(f *http2.Framer, id uint32) { f.WriteRSTStream(id, code) }
	}
	for name, tc := range map[string]struct {
		end            func(*http2.Framer, uint32)
		times, streams int64
		status         int
	}{
		"GOAWAY before it":  {func(f *http2.Framer, _ uint32) { f.WriteGoAway(0, http2.ErrCodeNo, nil) }, 3, 4, 200},
		"refused":           {reset(http2.ErrCodeRefusedStream), 1, 2, 200},
		"always refused":    {reset(http2.ErrCodeRefusedStream), 99, 4, 502},
		"a protocol error":  {reset(http2.ErrCodeProtocol), 1, 1, 502},
		"an internal error": {reset(http2.ErrCodeInternal), 1, 1, 502},
		"GOAWAY that has it": {func(f *http2.Framer, id uint32) {
			f.WriteGoAway(id, http2.ErrCodeNo, nil)
			reset(http2.ErrCodeCancel)(f, id)
		}, 1, 1, 502},
	} {
		backend, streams, _ := framed(t, func(f *http2.Framer, id uint32, n int64) bool {
			if n <= tc.times {
				tc.end(f, id)
			}
			return n <= tc.times
		})
		w := newFixture(t, 10, 10)
		status := post(plainClient(t, 1), serve(t, w.gate(gate.Config{Backends: to(backend)})).String(), strings.NewReader("pay"))
		if status != tc.status || streams.Load() != tc.streams || w.counts(1).Admitted != 1 {
			t.Errorf("%s: status %d after %d streams, want %d after %d; %+v", name, status, streams.Load(), tc.status, tc.streams, w.counts(1))
		}
	}
}

// The client pauses in the middle of the request body, as the client of a streaming gRPC call does.
func TestAStreamIsSentAgainWhileItsClientIsSilent(t *testing.T) {
	backend, streams, bodies := framed(t, func(f *http2.Framer, _ uint32, n int64) bool {
		return n == 1 && f.WriteGoAway(0, http2.ErrCodeNo, nil) == nil
	})
	u := serve(t, newFixture(t, 10, 10).gate(gate.Config{Backends: to(backend)}))
	from, into := io.Pipe()
	defer into.Close()
	status, client := make(chan int, 1), plainClient(t, 2)
	go func() { status <- post(client, u.String(), from) }()
	io.WriteString(into, "first, ")
	eventually(t, "the second stream", func() bool { return streams.Load() == 2 || len(status) > 0 })
	io.WriteString(into, "second")
	into.Close()
	if got := <-status; got != http.StatusOK || <-bodies != "first, second" {
		t.Errorf("status %d, or another body", got)
	}
}

func TestKeptBodiesStayWithinTheirBoundAndAreFreed(t *testing.T) {
	const requests, size = 24, 2<<20 - 1
	var arrived atomic.Int64
	answer := make(chan struct{})
	backend := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n != size {
			t.Errorf("a body of %d bytes", n)
		}
		arrived.Add(1)
		select {
		case <-answer:
		case <-t.Context().Done():
		}
	}))
	backend.Scheme = "h2c"
	g := newFixture(t, 100, 100).gate(gate.Config{Backends: to(backend)})
	u, client, body := serve(t, g), plainClient(t, 1), make([]byte, size)
	var all sync.WaitGroup
	for range requests {
		all.Go(func() { post(client, u.String(), bytes.NewReader(body)) })
	}
	kept := func() float64 { return metric(t, collector(g), "budget_gate_kept_body_bytes") }
	eventually(t, "all bodies", func() bool { return arrived.Load() == requests })
	if got := kept(); got < size || got > 32<<20 {
		t.Errorf("%v bytes are kept", got)
	}
	close(answer)
	all.Wait()
	eventually(t, "the memory", func() bool { return kept() == 0 })
}
