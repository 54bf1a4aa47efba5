package gate_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

// The memory of a small forwarded GET is reused. Other requests are mixed in, whose memory is not.
func TestAForwardedRequestShowsNothingOfAnEarlierOne(t *testing.T) {
	ownHeaders := func(h http.Header) (own []string) {
		for name, values := range h {
			if strings.HasPrefix(name, "X-Own-") {
				own = append(own, name+"="+strings.Join(values, ","))
			}
		}
		return own
	}
	back := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.URL.Path[1:]
		w.Header().Set("X-Own-"+id, id)
		fmt.Fprint(w, r.Header["X-Forwarded-Host"], ownHeaders(r.Header))
	}))
	u := serve(t, newFixture(t, 1e6, 1e6).gate(gate.Config{Backends: to(back)}))
	var clients sync.WaitGroup
	for c := range 8 {
		clients.Go(func() {
			transport := &http.Transport{}
			defer transport.CloseIdleConnections()
			for i := range 50 {
				id := fmt.Sprint(1000*c + i)
				r, _ := http.NewRequest("GET", u.String()+"/"+id, nil)
				if c%4 == 0 {
					r, _ = http.NewRequest("POST", u.String()+"/"+id, strings.NewReader(id))
				}
				r.Host, r.Header["X-Own-"+id] = "h"+id, []string{id}
				res, err := transport.RoundTrip(r)
				if err != nil {
					t.Error(err)
					return
				}
				body, _ := io.ReadAll(res.Body)
				got, want := fmt.Sprint(string(body), ownHeaders(res.Header)), fmt.Sprintf("[h%[1]s] [X-Own-%[1]s=%[1]s][X-Own-%[1]s=%[1]s]", id)
				if got != want {
					t.Errorf("got %s, want %s", got, want)
					return
				}
			}
		})
	}
	clients.Wait()
}

func TestAProgramMayReadTheHeadersAfterTheGateHasReturned(t *testing.T) {
	back := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-For", r.Host)
		io.WriteString(w, "ok")
	}))
	g := newFixture(t, 1e6, 1e6).gate(gate.Config{Backends: to(back)})
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://first/", nil)
	g.ServeHTTP(w, r)
	g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://second/", nil))
	if request, response := r.Header.Get("X-Forwarded-Host"), w.Header().Get("X-For"); request != "first" || response != "first" {
		t.Errorf("the first request now names the host %q, and its response %q", request, response)
	}
}
