// Package clientaddr decides which IP addresses count as the same client. Key limits, tenants and
// fair sharing all use it, and the generated nginx and HAProxy configurations follow the same
// rules. Its functions are pure.
package clientaddr

import "net/netip"

// DefaultBits is the IPv6 prefix length that identifies a client. A /64 is the smallest network
// assigned to a site.
const DefaultBits = 64

// Unwrap returns the IPv4 address embedded in an IPv6 address, or else the address itself. Without
// unwrapping, all clients behind one NAT64 translator would share a /64, and one 6to4 host would
// have 65,536 of them.
func Unwrap(a netip.Addr) netip.Addr {
	if a = a.Unmap(); !a.Is6() {
		return a
	}
	b := a.As16()
	switch {
	// NAT64 has a well-known prefix (RFC 6052), and 64:ff9b:1::/48 for local use (RFC 8215). In the
	// latter, the zeros show that the translator's prefix is a /96; other lengths place the address elsewhere.
	case [12]byte(b[:12]) == [12]byte{0, 0x64, 0xff, 0x9b},
		[6]byte(b[:6]) == [6]byte{0, 0x64, 0xff, 0x9b, 0, 1} && [4]byte(b[8:12]) == [4]byte{}:
		return netip.AddrFrom4([4]byte(b[12:]))
	case b[0] == 0x20 && b[1] == 0x02: // 6to4 (RFC 3056)
		return netip.AddrFrom4([4]byte(b[2:6]))
	case [4]byte(b[:4]) == [4]byte{0x20, 0x01}: // Teredo (RFC 4380) inverts the address
		return netip.AddrFrom4([4]byte{^b[12], ^b[13], ^b[14], ^b[15]})
	}
	return a
}

// TenantName returns the tenant name for a client address: 192.0.2.1, or 2001:db8:: for that /64.
// It returns "" for an invalid address.
func TenantName(a netip.Addr) string {
	switch a = Unwrap(a); {
	case !a.IsValid():
		return ""
	case a.Is6():
		a = netip.PrefixFrom(a, DefaultBits).Masked().Addr()
	}
	return a.String()
}
