package keyed

import (
	"net/netip"
	"testing"
)

func TestAnAddressIsHashedByItsSite(t *testing.T) {
	for pair, same := range map[[2]string]bool{
		{"192.0.2.1", "::ffff:192.0.2.1"}: true, {"192.0.2.1", "192.0.2.2"}: false,
		{"2001:db8::1", "2001:db8::ffff:2"}: true, {"2001:db8::1", "2001:db8:0:1::1"}: false,
	} {
		if a, b := HashAddress(7, netip.MustParseAddr(pair[0])), HashAddress(7, netip.MustParseAddr(pair[1])); (a == b) != same {
			t.Errorf("%v: %x and %x", pair, a, b)
		}
	}
}
