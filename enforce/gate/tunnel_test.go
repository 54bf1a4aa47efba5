package gate_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

// switches accepts the offered protocol upgrade, reads until EOF, and only then replies.
func switches(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		return
	}
	c, rw, _ := http.NewResponseController(w).Hijack()
	defer c.Close()
	fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Upgrade"))
	all, _ := io.ReadAll(rw)
	c.Write(all)
}

func offering(protocols string) string {
	return "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: " + protocols + "\r\n\r\n"
}

func TestEveryUpgradeIsForwardedUnlessItCarriesHTTP(t *testing.T) {
	const early = "\r\n\x00no HTTP\n"
	for _, scheme := range []string{"http", "h2c"} {
		backend := serve(t, http.HandlerFunc(switches))
		backend.Scheme = scheme
		g := newFixture(t, 10, 10).gate(gate.Config{Backends: to(backend)})
		u := serve(t, g)
		for offer, want := range map[string]string{
			"tcp": "tcp", "SPDY/3.1": "SPDY/3.1", "h2c, websocket": "websocket", "H2C": "", "TLS/1.2": "", "HTTP/2.0": "", "h2c;x": "",
		} {
			c, r := rawBytes(t, u, offering(offer)+early)
			c.SetDeadline(time.Now().Add(generous))
			c.(halfCloser).CloseWrite()
			res, err := http.ReadResponse(r, nil)
			if err != nil || res.Header.Get("Upgrade") != want || res.StatusCode > http.StatusOK {
				t.Fatalf("%s to %s: %+v, %v", offer, scheme, res, err)
			}
			if got, _ := io.ReadAll(r); want != "" && string(got) != early {
				t.Errorf("%s to %s: got %q back", offer, scheme, got)
			}
		}
		if got := metric(t, collector(g), "budget_gate_upgrades_declined_total"); got != 5 {
			t.Errorf("%v declined, want 5", got)
		}
	}
}
