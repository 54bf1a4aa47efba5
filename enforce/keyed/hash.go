package keyed

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"net/netip"

	"github.com/subak-io/subak/internal/base/clientaddr"
)

// Hash returns a name's key. It is at least 2, because 0 and 1 are reserved. All users of a table
// must share one seed and keep it secret, so that clients cannot choose names that collide in one
// set.
func Hash(seed maphash.Seed, name string) uint64 { return max(maphash.String(seed, name), 2) }

// HashAddress returns the key of a client's address, or 0 if the address is invalid. Only the first
// 64 bits of an IPv6 address count, because a site gets at least a /64. A NAT64, 6to4 or Teredo
// address counts as its embedded IPv4 address. secret is the Hash of "".
func HashAddress(secret uint64, a netip.Addr) uint64 {
	if !a.IsValid() {
		return 0
	}
	a = clientaddr.Unwrap(a)
	bytes := a.As16()
	site := bytes[:8]
	if a.Is4() {
		site = bytes[8:]
	}
	hi, lo := bits.Mul64(binary.BigEndian.Uint64(site)^secret, bits.ReverseBytes64(secret)^0x9e3779b97f4a7c15)
	return max(hi^lo, 2)
}
