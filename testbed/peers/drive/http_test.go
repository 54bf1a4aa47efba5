package drive

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestRefusalsAreCountedPerBatch(t *testing.T) {
	var n atomic.Int64
	target := httpTarget(t, func(w http.ResponseWriter, _ *http.Request) {
		if n.Add(1)%4 != 0 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	target.Refusals = true
	d := dial(t, target)
	for range 2 {
		if b, err := d.Count(40); err != nil || b.Ops != 40 || b.Value != 30 {
			t.Fatalf("%+v, %v; want 30 refusals in 40", b, err)
		}
	}
}

func TestReconnectWorksWithAServerThatClosesEachConnection(t *testing.T) {
	target := httpTarget(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") })
	if _, err := dial(t, target).Count(20); err == nil {
		t.Error("20 requests passed on four connections")
	}
	target.Reconnect = true
	if b, err := dial(t, target).Count(20); err != nil || b.Ops != 20 {
		t.Errorf("%+v, %v", b, err)
	}
}

func TestHTTP2OverTLSAcceptsOnly200(t *testing.T) {
	var served atomic.Int64
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		served.Add(1)
		if r.URL.Path != "/a" || r.Method != http.MethodGet || r.ProtoMajor != 2 {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, "hello")
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	target := Target{
		Kind: HTTP2, Addr: s.Listener.Addr().String(), Streams: 3, Method: "/a",
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}),
	}
	if b, err := dial(t, target).Count(20); err != nil || b.Ops != 20 || served.Load() != 20 {
		t.Errorf("%+v, %v; the server saw %d", b, err, served.Load())
	}
	target.Method = "/b"
	if _, err := dial(t, target).Count(1); err == nil {
		t.Error("404 counts as a success")
	}
}
