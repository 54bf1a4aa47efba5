// Package clearance issues and checks the signed cookies that distinguish a confirmed visitor from
// other traffic. No node stores a clearance, and every node with the cluster's keys can check one.
//
// A clearance is a signed token (token.go) in a cookie (cookie.go). There are two kinds:
//
//   - A grant is valid as it is. The node issues it at a backend's request.
//   - A puzzle is valid only together with a proof of work (puzzle.go). The challenge page finds the
//     proof and stores the cookie itself, so a solution needs no request of its own.
//
// Either is valid for one host, and with a seal for the hosts that share its cap (site.go).
//
// The node chooses and signs the identity before the work is done. All solutions of one puzzle
// therefore have the same identity.
//
// The package reads no clock and draws no random numbers. Everything is safe for concurrent use.
//
// # Cookie format
//
//	subak_clearance=TOKEN                a grant, set by the listener with HttpOnly
//	subak_proof=TOKEN.NONCE              a solved puzzle, set by the challenge's script
//	subak_clearance_TAG=SEAL.TOKEN       the same two for a site, set with Domain
//	subak_proof_TAG=SEAL.TOKEN.NONCE
//
// TOKEN is a [Token], SEAL a [Seal] and TAG the seal's first 4 bytes, all in lower-case hexadecimal.
// NONCE is 4 bytes, such that the SHA-256 of the token's and the nonce's bytes begins with the number of
// zero bits that the token demands.
//
// All cookies have Path=/, and the TTL as Max-Age. Over HTTPS they are Secure and SameSite=None, and
// their names begin with __Host- or, for a site, __Secure-. Otherwise they are SameSite=Lax.
package clearance

import (
	"net/netip"
	"time"
)

// Header is the response header with which a backend clears a visitor.
const Header = "Subak-Clear"

// Config is a listener's clearance setting.
type Config struct {
	// TTL is how long after its issue a clearance is valid. The checking node applies its own value,
	// so that lowering it also shortens the clearances that exist.
	TTL time.Duration
	// Challenge lets a browser that is refused, or whose class is overloaded, solve a puzzle. Anyone can
	// then get a new clearance, so the listener also renews those in use.
	Challenge bool
}

// Visitor is what a clearance is bound to.
type Visitor struct {
	Host   string // in lower case, without a port
	Client netip.Addr
}

// hostMax is the maximum length of a DNS name.
const hostMax = 253

// Clearable reports whether the visitor can have a clearance.
func (v Visitor) Clearable() bool { return v.Client.IsValid() && len(v.Host) <= hostMax }

// Clearance is the content of a valid cookie. The zero value means that there is none.
type Clearance struct {
	ID     uint64 // the visitor's identity; never 0
	Issued int64  // Unix seconds
}

// clockSkew is how far the clock of the issuing node may be ahead of that of the checking node. If it
// is behind, the clearance only ends early by the difference.
const clockSkew = 5 * time.Minute

func (c Clearance) validAt(now time.Time, ttl time.Duration) bool {
	age := now.Sub(time.Unix(c.Issued, 0))
	return -clockSkew <= age && age <= ttl
}

// Fresh reports whether more than half of the clearance's lifetime remains, so that it needs no
// renewal.
func (c Clearance) Fresh(now time.Time, ttl time.Duration) bool {
	return c.ID != 0 && c.validAt(now, ttl/2)
}
