package drive

import (
	"context"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// serveTLS serves HTTP/1.1 and HTTP/2, and returns the address and the certificate.
func serveTLS(t *testing.T, h http.HandlerFunc) (addr string, certificate []byte) {
	s := httptest.NewUnstartedServer(h)
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
}

// floodUntil floods a handler until its counts meet a condition.
func floodUntil(t *testing.T, kind Kind, h http.HandlerFunc, holds func(FloodCounts, error) bool) {
	t.Helper()
	target := Target{Kind: kind, Conns: 3, Streams: 2, Method: "/", Request: []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n")}
	target.Addr, target.Certificate = serveTLS(t, h)
	f, err := StartFlood(target)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if rig.Await(ctx, time.Millisecond, func() bool { return holds(f.Counts()) }) != nil {
		counts, err := f.Counts()
		t.Errorf("%s: %+v, %v", kind, counts, err)
	}
}

func TestEachConnectionOfAFloodHasItsOwnAddress(t *testing.T) {
	for _, kind := range []Kind{HTTP, HTTP2} {
		var seen sync.Map
		floodUntil(t, kind, func(w http.ResponseWriter, r *http.Request) {
			client, _, _ := net.SplitHostPort(r.RemoteAddr)
			if _, again := seen.LoadOrStore(client, true); again {
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}, func(c FloodCounts, err error) bool {
			return err == nil && c.Served == 3 && c.Refused > 20 && c.Reconnects == 0
		})
	}
}

func TestAFloodFailsOnAnotherStatus(t *testing.T) {
	for _, kind := range []Kind{HTTP, HTTP2} {
		floodUntil(t, kind, http.NotFound, func(_ FloodCounts, err error) bool { return errors.Is(err, errStatus) })
	}
}

func TestAFloodCountsServerErrors(t *testing.T) {
	for _, kind := range []Kind{HTTP, HTTP2} {
		floodUntil(t, kind, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
			func(c FloodCounts, err error) bool { return err == nil && c.Failed > 20 && c.Served+c.Refused == 0 })
	}
}

func TestAFloodReconnects(t *testing.T) {
	floodUntil(t, HTTP, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") },
		func(c FloodCounts, err error) bool { return err == nil && c.Served > 6 && c.Reconnects > 3 })
}

func TestOneRefusedResourceBreaksItsPage(t *testing.T) {
	var status atomic.Int64 // of one resource of the second visitor
	status.Store(http.StatusTooManyRequests)
	site := Site{Host: "a.example", LoginPath: "/login", Visitors: 4, Resources: 3, Patience: time.Minute}
	site.Addr, site.Certificate = serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		switch cookie, err := r.Cookie("client"); {
		case r.URL.Path == site.LoginPath:
			http.SetCookie(w, &http.Cookie{Name: "client", Value: client})
		case err != nil || cookie.Value != client || r.Host != "a.example":
			w.WriteHeader(http.StatusForbidden)
		case client == "127.2.1.1" && r.URL.Path == "/static/2":
			w.WriteHeader(int(status.Load()))
		}
	})
	v, err := LogIn(site)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := v.Visit(0); err != nil || got.Ops != 4 || got.Value != 75 || got.Tail != site.Patience || got.Mid >= site.Patience {
		t.Errorf("%+v, %v; want three whole pages, and one that counts as a minute", got, err)
	}
	status.Store(http.StatusNotFound)
	if _, err := v.Visit(0); !errors.Is(err, errStatus) {
		t.Errorf("a 404 gave %v, want the batch to fail", err)
	}
}
