package gossip

import (
	"net/netip"
	"slices"
	"testing"
)

func TestTheAddressOfTheBoundFamilyIsPickedFromEveryRotation(t *testing.T) {
	var ips []netip.Addr
	for _, text := range []string{"10.0.0.2", "fd00::2", "10.0.0.1", "fd00::1"} {
		ips = append(ips, netip.MustParseAddr(text))
	}
	for bound, want := range map[string]string{"0.0.0.0": "10.0.0.1", "::": "fd00::1"} {
		for i := range ips {
			rotated := slices.Concat(ips[i:], ips[:i])
			if got := pickAddress(rotated, netip.MustParseAddr(bound)); got.String() != want {
				t.Errorf("bound to %s, the node picks %s from %v, want %s", bound, got, rotated, want)
			}
		}
	}
}
