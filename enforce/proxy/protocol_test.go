package proxy

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Backends whose handshake confirms no HTTP/1.1.
var (
	unannounced1 = protocol{"HTTP/1.1 that is not announced", "https", true, false, nil}
	announcing2  = protocol{"both, of which only HTTP/2 is announced", "https", true, true, []string{"h2"}}
	strict2      = protocol{"HTTP/2, with an alert for all else", "https", false, true, []string{"h2", "strict"}}
)

func TestADistantDownloadIsAsFastIfTheBackendOffersHTTP2(t *testing.T) {
	const megabytes = 12
	timeOf := func(p protocol, method, body string) (took time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 100*time.Millisecond)
			n.serve(p, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				for range megabytes { // the link carries 100 Mbit/s
					<-time.After(80 * time.Millisecond)
					servesBytes(1<<20, new(atomic.Int64))(w, r)
				}
			})})
			began, w := time.Now(), httptest.NewRecorder()
			r := httptest.NewRequest(method, "/", strings.NewReader(body))
			r.ProtoMajor, r.Header["Te"] = 2, []string{"trailers"} // as from Firefox
			forwardAll(n.proxy(p.scheme, backendAddress), Call{})(w, r)
			took = time.Since(began)
			if w.Body.Len() != megabytes<<20 {
				t.Errorf("%s: got %d bytes", p.name, w.Body.Len())
			}
		})
		return took
	}
	for method, body := range map[string]string{"GET": "", "POST": "query"} {
		want := timeOf(overTLS1, method, body) * 12 / 10
		for _, p := range []protocol{overBoth, announcing2} {
			if got := timeOf(p, method, body); got > want {
				t.Errorf("%s, %s: %v, want at most %v", method, p.name, got, want)
			}
		}
	}
}

func TestAPausedDownloadOverHTTP1StaysWithinItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		n.serve(overBoth, &http.Server{Handler: servesBytes(5<<20, new(atomic.Int64))})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		var client sync.WaitGroup
		client.Go(func() {
			h(download{httptest.NewRecorder(), time.Now().Add(time.Minute)}, httptest.NewRequest(http.MethodGet, "/", nil))
		})
		<-time.After(30 * time.Second)
		n.mu.Lock()
		if got := n.conns[0].taken.Load(); got > 192<<10 {
			t.Errorf("the proxy has read %d KiB, want at most 192", got>>10)
		}
		n.mu.Unlock()
		client.Wait()
	})
}

func TestEachRequestReachesEachKindOfBackendOnce(t *testing.T) {
	requests := []struct {
		name, kind string
		major      int
		length     int64
		trailer    http.Header
		needs2     bool
	}{
		{"JSON", "application/json", 2, 4, nil, false},
		{"chunks", "application/json", 1, -1, nil, false},
		{"gRPC-Web", "application/grpc-web+proto", 2, 4, nil, false},
		{"gRPC", "application/grpc+proto", 2, 4, nil, true},
		{"gRPC from an HTTP/1.1 proxy", "application/grpc", 1, -1, nil, true},
		{"a stream", "application/vnd.amazon.eventstream", 2, -1, nil, true},
		{"trailers", "text/plain", 2, 4, http.Header{"Sum": {"1"}}, true},
	}
	for _, p := range []protocol{overTLS1, overTLS2, overBoth, unannounced1, announcing2, strict2} {
		for _, tc := range requests {
			inBubble(t, p.name+", "+tc.name, func(t *testing.T) {
				n := newNetwork(t, 10*time.Millisecond)
				var calls atomic.Int64
				n.serve(p, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					calls.Add(1)
					body, _ := io.ReadAll(r.Body)
					w.Header().Set("Trailer", "Status")
					fmt.Fprintf(w, "%d %s", r.ProtoMajor, body)
					w.Header().Set("Status", "done")
				})})
				want := "1 body"
				if !p.http1 || p.http2 && tc.needs2 {
					want = "2 body"
				}
				h, dials := forwardAll(n.proxy("https", backendAddress), Call{}), int64(0)
				for i := range int64(3) {
					r, w := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("body")), httptest.NewRecorder()
					r.ProtoMajor, r.ContentLength, r.Trailer, r.Header["Content-Type"] = tc.major, tc.length, tc.trailer, []string{tc.kind}
					h(w, r)
					if got := w.Body.String(); got != want || calls.Load() != i+1 || w.Result().Trailer.Get("Status") != "done" {
						t.Fatalf("got %d %q and %v after %d calls, want %q", w.Code, got, w.Result().Trailer, calls.Load(), want)
					}
					if before := dials; i > 0 && n.dials.Load() != before {
						t.Errorf("request %d took a new connection", i)
					}
					dials = n.dials.Load()
				}
			})
		}
	}
}

func TestAnUnverifiedBackendGetsNoRequest(t *testing.T) {
	for name, spoil := range map[string]func(*network) string{
		"unknown CA": func(n *network) string { n.roots = x509.NewCertPool(); return backendAddress },
		"other name": func(n *network) string { n.alias = "127.0.0.9:443"; return n.alias },
	} {
		for _, kind := range []string{"text/plain", "application/grpc"} {
			inBubble(t, name+", "+kind, func(t *testing.T) {
				n := newNetwork(t, 10*time.Millisecond)
				n.serve(overBoth, &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the backend got the request") })})
				r, w := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("secret")), httptest.NewRecorder()
				r.Header.Set("Content-Type", kind)
				forwardAll(n.proxy("https", spoil(n)), Call{})(w, r)
				if w.Code != http.StatusBadGateway || n.dials.Load() != 1 {
					t.Errorf("status %d after %d connections", w.Code, n.dials.Load())
				}
			})
		}
	}
}

// A gateway's calls are POSTs, often seconds apart, and a handshake with a distant provider is slow.
func TestOccasionalPostsReuseAnEncryptedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 100*time.Millisecond)
		n.serve(overBoth, &http.Server{Handler: http.HandlerFunc(readsBody), IdleTimeout: 75 * time.Second})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		for range 50 {
			fetchStatus(h, "body")
			<-time.After(10 * time.Second)
		}
		if got := n.dials.Load(); got > 3 {
			t.Errorf("%d connections for 50 requests, want at most 3", got)
		}
	})
}

func TestABackendWithoutAPortHasThatOfItsScheme(t *testing.T) {
	for key, want := range map[linkKey]string{
		{scheme: "https", host: "a.example"}:      "a.example:443",
		{scheme: "https", host: "[2001:db8::1]"}:  "[2001:db8::1]:443",
		{scheme: "https", host: "a.example:8443"}: "a.example:8443",
		{scheme: "http", host: "a.example"}:       "a.example:80",
		{scheme: "h2c", host: "a.example"}:        "a.example:80",
	} {
		if got := (&link{linkKey: key}).hostPort(); got != want {
			t.Errorf("%s://%s: got %s, want %s", key.scheme, key.host, got, want)
		}
	}
}
