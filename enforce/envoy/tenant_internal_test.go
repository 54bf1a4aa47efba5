package envoy

import (
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/admit"
)

func TestADescriptorNamesTenantKeyAndPriority(t *testing.T) {
	s := &Service{deps: Deps{Hash: func(name string) uint64 { return uint64(len(name)) }}}
	pairs := []Pair{{"", "empty"}, {"p", "u=6"}, {"team", "acme"}, {"key", "secret"}, {"team", "second"}}
	for by, want := range map[tenantKeys]admit.Request{
		{}:                   {},
		{"team", "key", "p"}: {Tenant: 4, Name: "acme", Flow: uint64(enforce.FlowOf(6, enforce.Low))},
		{"x", "key", "y"}:    {Flow: uint64(enforce.FlowOf(6, enforce.Normal))},
	} {
		var got admit.Request
		s.identifyTenant(pairs, &by, &got)
		if got != want {
			t.Errorf("%v: %+v, want %+v", by, got, want)
		}
	}
}

func TestRemoteAddressIsTheAddressInAFairClass(t *testing.T) {
	s := &Service{deps: Deps{Hash: func(name string) uint64 { return uint64(len(name)) }}}
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Fair: []*enforce.FairConfig{{Keys: 1}}}, 0)
	flow := func(address string) enforce.Flow {
		to := boundTarget{&class{limiter: admit.Of(l)}, 1, &tenantKeys{key: "key"}}
		var c call
		var ticket admit.Ticket
		c.pairs = []Pair{{"key", "secret"}, {"remote_address", address}}
		s.fill(&ticket, &c, &descriptor{to: 2}, to, 1)
		return enforce.Flow(ticket.Request.Flow)
	}
	a, b, none := flow("192.0.2.1"), flow("192.0.2.2"), flow("no address")
	if a == b || a.From(0) != none || none != enforce.FlowOf(6, enforce.Normal) {
		t.Errorf("flows %x and %x, and %x without an address", a, b, none)
	}
}
