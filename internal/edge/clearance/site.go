package clearance

import (
	"encoding/binary"
	"net/netip"
	"strings"

	"github.com/dchest/siphash"
)

// Hosts that count under one line of a key limit form a site, and share their clearances. A browser
// may reject a cookie for a whole domain, so the site's cookie always accompanies the host's own. It has
// the same token, and so needs no second proof of work, and a Seal that extends the token to the site.

// Site is the site of one host. The zero value means that the host shares no clearances.
type Site struct {
	Line   string // such as shop.example or *.shop.example
	Domain string // of the cookie: the host, or a parent of it
}

const lineMax = len("*.") + hostMax

// SiteOf returns the site of a host that counts under a line, which may be empty.
func SiteOf(host, line string) Site {
	if line == "" || len(line) > lineMax {
		return Site{}
	}
	domain := withoutWWW(strings.TrimPrefix(line, "*."))
	if above, ok := strings.CutSuffix(host, domain); !ok || above != "" && !strings.HasSuffix(above, ".") {
		domain = withoutWWW(host) // an alias in another domain
	}
	if !strings.Contains(domain, ".") || isAddress(host) {
		return Site{}
	}
	return Site{Line: line, Domain: domain}
}

func withoutWWW(host string) string { return strings.TrimPrefix(host, "www.") }

func isAddress(host string) bool {
	if last := host[len(host)-1]; last < '0' || last > '9' { // spares names the allocation of an error
		return false
	}
	_, err := netip.ParseAddr(host)
	return err == nil
}

// tagBytes is the length of a site's tag. The tag is part of its cookies' names, so that two sites
// in one domain, such as shop.example and *.shop.example, do not replace each other's cookies.
const tagBytes = 4

// tag returns the low 32 bits of SipHash-2-4 of the site's line, with a key of zeros, in big-endian order.
func (s Site) tag() (tag [tagBytes]byte) {
	binary.BigEndian.PutUint32(tag[:], uint32(siphash.Hash(0, 0, append(make([]byte, 0, lineMax), s.Line...))))
	return tag
}

// Seal makes a token valid for a site. It is the site's tag, followed by SipHash-2-4-128 of a zero
// byte, the token, the client's network and the site's line. No token begins with a zero byte, so a seal
// is never a token's MAC.
type Seal [tagBytes + macBytes]byte

// ParseSeal reads a seal in lower-case hexadecimal.
func ParseSeal(text string) (s Seal, ok bool) {
	ok = decodeHex(s[:], text)
	return s, ok
}

// Seal returns the seal for a token that these keys have just signed.
func (ks Keys) Seal(t Token, client netip.Addr, site Site) Seal { return ks[0].seal(&t, client, site) }

func (k *Key) seal(t *Token, client netip.Addr, site Site) (s Seal) {
	network := networkOf(client)
	message := make([]byte, 1, 1+len(t)+len(network)+lineMax)
	message = append(message, t[:]...)
	message = append(message, network[:]...)
	message = append(message, site.Line...)
	tag, mac := site.tag(), k.sum(message)
	copy(s[:], tag[:])
	copy(s[tagBytes:], mac[:])
	return s
}
