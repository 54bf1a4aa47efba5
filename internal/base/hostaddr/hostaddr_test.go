package hostaddr

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestChoose(t *testing.T) {
	const two = "127.0.0.1/8 10.1.0.4/24 10.2.0.4/24"
	lookup := func(_ context.Context, host string) ([]netip.Addr, error) {
		if host != "nodes.internal" {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("::ffff:10.2.0.7")}, nil
	}
	for _, tc := range []struct{ name, own, wildcard, seeds, current, want string }{
		{name: "the route to the seeds", own: two, seeds: "10.2.0.5:1 10.2.0.6:1", want: "10.2.0.4"},
		{name: "the route to a name", own: two, seeds: "unknown:1 nodes.internal:1", want: "10.2.0.4"},
		{name: "a public route", own: "10.1.0.4/24 203.0.113.1/24", seeds: "203.0.113.2:1", want: "203.0.113.1"},
		{name: "the only seed is this node", own: two, seeds: "10.2.0.4:1", want: "10.2.0.4"},
		{name: "the seeds name a secondary address", own: "10.1.0.4/24 10.1.0.5/24", seeds: "10.1.0.6:1 10.1.0.5:1", want: "10.1.0.5"},
		{name: "the seed is a virtual address", own: "10.1.0.4/24 10.96.0.9/32", seeds: "10.96.0.9:1", want: "10.1.0.4"},
		{name: "the seeds are on loopback", own: two, seeds: "127.0.0.1:1", want: "10.1.0.4"},
		{name: "private before global", own: "127.0.0.1/8 203.0.113.1/24 10.0.0.4/8 fe80::1/64", want: "10.0.0.4"},
		{name: "IPv6", own: "::1/128 fe80::1/64 2001:db8::5/64 fd00::5/64", wildcard: "::", want: "fd00::5"},
		{name: "IPv4 before IPv6", own: "fd00::5/64 203.0.113.1/24", wildcard: "::", want: "203.0.113.1"},
		{name: "failing DNS changes nothing", own: two, seeds: "unknown:1", current: "10.2.0.4", want: "10.2.0.4"},
		{name: "the seeds have begun to resolve", own: two, seeds: "nodes.internal:1", current: "10.1.0.4", want: "10.2.0.4"},
		{name: "the address has left", own: two, seeds: "10.2.0.5:1", current: "10.2.0.3", want: "10.2.0.4"},
		{name: "none", own: "127.0.0.1/8 169.254.1.1/16 ::1/128 2001:db8::5/64"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var own []netip.Prefix
			for p := range strings.FieldsSeq(tc.own) {
				own = append(own, netip.MustParsePrefix(p))
			}
			subnetOf := func(to netip.Addr) netip.Addr {
				for _, p := range own {
					if p.Contains(to) {
						return p.Addr()
					}
				}
				return netip.Addr{}
			}
			r := Request{Wildcard: netip.IPv4Unspecified(), Seeds: strings.Fields(tc.seeds), Lookup: lookup}
			if tc.wildcard != "" {
				r.Wildcard = netip.MustParseAddr(tc.wildcard)
			}
			r.Current, _ = netip.ParseAddr(tc.current)
			want, _ := netip.ParseAddr(tc.want)
			if got, err := choose(t.Context(), r, own, subnetOf); got != want || errors.Is(err, ErrNone) == want.IsValid() {
				t.Errorf("got %v, %v, want %v", got, err, want)
			}
		})
	}
}

func TestTheKernelNamesTheSourceOfARoute(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	if got := source(loopback); got != loopback {
		t.Errorf("got %v, want %v", got, loopback)
	}
}

func TestTheMachineHasAllOfLoopbackAndNoAddressOfAnother(t *testing.T) {
	want := map[netip.Addr]bool{netip.MustParseAddr("127.1.2.3"): true, netip.MustParseAddr("2001:db8::dead"): false}
	for a, has := range want {
		if Has(a) != has {
			t.Errorf("%v: want %v", a, has)
		}
	}
}

func TestAMachineWithOneAddressDoesNotWaitForDNS(t *testing.T) {
	only := netip.MustParsePrefix("10.1.0.4/24")
	r := Request{Seeds: []string{"nodes.internal:1"}, Lookup: func(context.Context, string) ([]netip.Addr, error) {
		t.Error("it looks up its seeds")
		return nil, nil
	}}
	if got, err := choose(t.Context(), r, []netip.Prefix{only}, nil); got != only.Addr() || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}
