package gate_test

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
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
		"always refused":          {http2.ErrCodeRefusedStream, 999, 64, 502},
		"always a protocol error": {http2.ErrCodeProtocol, 999, 1, 502}, // the backend may have processed it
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
