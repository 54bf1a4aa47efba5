package envoy

import (
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

func TestADescriptorNamesTenantKeyAndPriority(t *testing.T) {
	s := &Service{deps: Deps{Hash: func(name string) uint64 { return uint64(len(name)) }}}
	pairs := []Pair{{"", "empty"}, {"p", "u=6"}, {"team", "acme"}, {"key", "secret"}, {"team", "second"}}
	for by, want := range map[tenantKeys]enforce.Request{
		{}:                   {},
		{"team", "key", "p"}: {Tenant: 4, Name: "acme", Flow: enforce.FlowOf(6, enforce.Low)},
		{"x", "key", "y"}:    {Flow: enforce.FlowOf(6, enforce.Normal)},
	} {
		var got enforce.Request
		s.identifyTenant(pairs, &by, &got)
		if got != want {
			t.Errorf("%v: %+v, want %+v", by, got, want)
		}
	}
}

func TestRemoteAddressIsTheAddressInAFairClass(t *testing.T) {
	s := &Service{deps: Deps{Hash: func(name string) uint64 { return uint64(len(name)) }}}
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Fair: []*tenant.FairConfig{{Keys: 1}}}, 0)
	flow := func(address string) tenant.Flow {
		to := boundTarget{&class{limiter: l}, 1, &tenantKeys{key: "key"}}
		var c call
		var ticket enforce.Ticket
		c.pairs = []Pair{{"key", "secret"}, {"remote_address", address}}
		s.fill(&ticket, &c, &descriptor{to: 2}, to, 1)
		return ticket.Request.Flow
	}
	a, b, none := flow("192.0.2.1"), flow("192.0.2.2"), flow("no address")
	if a == b || a.From(0) != none || none != enforce.FlowOf(6, enforce.Normal) {
		t.Errorf("flows %x and %x, and %x without an address", a, b, none)
	}
}
