package gate_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

func TestAnHTTP2ClientGetsWhatArrivedBeforeItsBackendDied(t *testing.T) {
	files, pool := certificate(t)
	cfg := gate.Config{TLS: files, Backends: to(origin(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		io.WriteString(w, "123456789")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}))}
	u, _ := serveWith(t, cfg, newFixture(t, 10, 10).gate(cfg))
	client := overTLS(pool, true)
	defer client.CloseIdleConnections()
	res, err := client.Get(u.String())
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); string(body) != "123456789" || err == nil {
		t.Errorf("body %q, error %v", body, err)
	}
}

func TestLargeTrailersOfAResponsePass(t *testing.T) {
	for _, size := range []int{5000, 16_000} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			value := strings.Repeat("a", size)
			u := serve(t, newFixture(t, 10, 10).gate(gate.Config{Backends: to(origin(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Trailer", "Signature")
				io.WriteString(w, "body")
				w.Header().Set("Signature", value)
			}))}))
			req, _ := http.NewRequest(method, u.String(), nil)
			res, err := (&http.Transport{ReadBufferSize: 2 * size, DisableKeepAlives: true}).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(res.Body)
			res.Body.Close()
			if err != nil || string(body) != "body" || res.Trailer.Get("Signature") != value {
				t.Errorf("%s, %d bytes: body %q, %v, and a trailer of %d bytes", method, size, body, err, len(res.Trailer.Get("Signature")))
			}
		}
	}
}
