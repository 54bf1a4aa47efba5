package gate_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestAnUntrustedProxyIsNoticed(t *testing.T) {
	byClient, byHeader := keylimittest.Limit(1, policy.Source{From: policy.Client}), keylimittest.Limit(1)
	otherPeers := gate.Config{TrustedHops: 1, TrustedPeers: []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")}}
	for name, c := range map[string]struct {
		cfg     gate.Config
		limit   policy.Limit
		peer    string
		clients int
		want    string
	}{
		"a key limit":                {gate.Config{}, byClient, "10.0.0.1", 3, "set trusted_hops"},
		"a tenant":                   {gate.Config{Tenant: charging.TenantSource{Client: true}}, byHeader, "127.0.0.1", 3, "set trusted_hops"},
		"a proxy that is not listed": {otherPeers, byClient, "10.0.0.1", 3, "list them in trusted_peers"},
		"a trusted proxy":            {otherPeers, byClient, "10.9.0.1", 9, ""},
		"a client on the internet":   {gate.Config{}, byClient, "203.0.113.1", 9, ""},
		"one client":                 {gate.Config{}, byClient, "10.0.0.1", 1, ""},
		"no limit by address":        {gate.Config{}, byHeader, "10.0.0.1", 9, ""},
	} {
		t.Run(name, func(t *testing.T) {
			k := newKeyed(t, c.cfg, c.limit)
			for i := range 9 {
				k.do("/v1/check", "From: "+c.peer+":1", fmt.Sprint("X-Forwarded-For: 192.0.2.", i%c.clients))
			}
			if got := untrustedProxy(k); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got %q, want %q", got, c.want)
			}
			k.fixture.now.Add(int64(time.Hour))
			if untrustedProxy(k) != "" {
				t.Error("it is still reported an hour later")
			}
		})
	}
}

// untrustedProxy returns the gate's finding about a proxy with a private address, or "".
func untrustedProxy(g observe.Frontend) string {
	if f, found := g.SharedAddress(); found && f.Private {
		return f.Cause + "; fix: " + f.Fix
	}
	return ""
}
