package gate_test

import (
	"net/http"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

func TestForwardedIsKeptOnlyFromATrustedHop(t *testing.T) {
	const binding = `for="[2001:db8::1]:4711";proto=https, for=192.0.2.1`
	backend := serve(t, http.HandlerFunc(echo))
	for name, tc := range map[string]struct {
		cfg  gate.Config
		want string
	}{
		"no hop":       {gate.Config{}, ""},
		"a hop":        {gate.Config{TrustedHops: 1, TrustedPeers: prefixes("127.0.0.0/8")}, binding},
		"another peer": {gate.Config{TrustedHops: 1, TrustedPeers: prefixes("10.0.0.0/8")}, ""},
	} {
		tc.cfg.Backends = to(backend)
		u := serve(t, newFixture(t, 10, 10).gate(tc.cfg))
		if got := send(t, "GET", u, "/", "Forwarded: "+binding).echoed(t).Header.Get("Forwarded"); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
