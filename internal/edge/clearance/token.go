package clearance

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/base/clientaddr"
)

// Token is a signed clearance. In bytes, with numbers in big-endian order:
//
//	version (1) | work (1) | key ID (2) | issued (4) | identity (8) | MAC (16)
//
// work is the number of zero bits that a solution must produce, and is 0 in a grant. The MAC is
// SipHash-2-4-128 of the first 16 bytes, the client's network as an IPv6 or IPv4-mapped address, and the
// host in lower case. The version is 1, and issued is in Unix seconds. Browsers store tokens, so this
// format must stay readable; a new one needs another version.
type Token [32]byte

const (
	version = 1

	workAt, keyAt, issuedAt, identityAt, macAt = 1, 2, 4, 8, 16

	macBytes = len(Token{}) - macAt

	// The networks to which a clearance is bound. A visitor's address often changes within them, and
	// they are the smallest that are routed on the internet.
	ipv4Bits, ipv6Bits = 24, 48
)

func (t *Token) clearance() Clearance {
	return Clearance{ID: binary.BigEndian.Uint64(t[identityAt:]), Issued: int64(binary.BigEndian.Uint32(t[issuedAt:]))}
}

// ParseToken reads a token in lower-case hexadecimal. It accepts no other spelling, so that any edit
// of a cookie invalidates it.
func ParseToken(text string) (t Token, ok bool) {
	ok = decodeHex(t[:], text)
	return t, ok && t[0] == version
}

func decodeHex(dst []byte, text string) bool {
	if len(text) != 2*len(dst) {
		return false
	}
	for i := range len(text) {
		switch c := text[i]; {
		case '0' <= c && c <= '9':
			dst[i/2] = dst[i/2]<<4 | (c - '0')
		case 'a' <= c && c <= 'f':
			dst[i/2] = dst[i/2]<<4 | (c - 'a' + 10)
		default:
			return false
		}
	}
	return true
}

// Key signs and verifies tokens.
type Key struct {
	k0, k1 uint64
	id     [issuedAt - keyAt]byte // selects the key, so that a check computes one MAC
	needed atomic.Int64           // see NeededUntil
}

// NewKey derives a key from one of the cluster's hash secrets alone.
func NewKey(secret []byte) *Key { return NewSaltedKey(secret, nil) }

// NewSaltedKey derives a key that only those can compute who know both the hash secret and the salt.
// The key and its ID are the first 16 and the next 2 bytes of HKDF-SHA-256, with the info
// "subak clearance". A node's salt is the gossip key, or empty until the cluster's first key rotation.
func NewSaltedKey(secret, salt []byte) *Key {
	b, _ := hkdf.Key(sha256.New, secret, salt, "subak clearance", 18) // fails only for a wrong length
	return &Key{k0: binary.LittleEndian.Uint64(b), k1: binary.LittleEndian.Uint64(b[8:]), id: [2]byte(b[16:])}
}

// NeededUntil returns when the last clearance that the key has signed or verified ends, in Unix
// seconds, or 0. The key's secret must be kept until then. k may be nil.
func (k *Key) NeededUntil() int64 {
	if k == nil {
		return 0
	}
	return k.needed.Load()
}

// noteUse writes at most about once a second. A concurrent update may be lost, and the next use
// repeats it.
func (k *Key) noteUse(c Clearance, ttl time.Duration) {
	if until := c.Issued + int64(ttl/time.Second); until > k.needed.Load() {
		k.needed.Store(until)
	}
}

func (k *Key) mac(t *Token, v Visitor) [macBytes]byte {
	network := networkOf(v.Client)
	message := make([]byte, 0, macAt+len(network)+hostMax)
	return k.sum(append(append(append(message, t[:macAt]...), network[:]...), v.Host...))
}

func (k *Key) sum(message []byte) (mac [macBytes]byte) {
	low, high := siphash.Hash128(k.k0, k.k1, message)
	binary.LittleEndian.PutUint64(mac[:], low)
	binary.LittleEndian.PutUint64(mac[8:], high)
	return mac
}

func networkOf(address netip.Addr) [16]byte {
	client, bits := clientaddr.Unwrap(address), ipv6Bits
	if client.Is4() {
		bits = ipv4Bits
	}
	prefix, _ := client.Prefix(bits) // fails only for a wrong length
	return prefix.Addr().As16()
}

// Keys is an immutable, non-empty list of a cluster's keys. The first one signs, and all verify.
type Keys []*Key

// CurrentKeys holds the keys that a node uses now, or nil if it has none.
type CurrentKeys = atomic.Pointer[Keys]

func (ks Keys) sign(v Visitor, c Clearance, ttl time.Duration, work uint8) Token {
	t, key := Token{version, work}, ks[0]
	copy(t[keyAt:], key.id[:])
	binary.BigEndian.PutUint32(t[issuedAt:], uint32(c.Issued))
	binary.BigEndian.PutUint64(t[identityAt:], max(c.ID, 1))
	mac := key.mac(&t, v)
	copy(t[macAt:], mac[:])
	key.noteUse(c, ttl)
	return t
}

// signer returns the key that has signed the token for this visitor, or nil. For a site it checks the
// seal instead, because the token's own MAC is for the host that issued it.
func (ks Keys) signer(t *Token, v Visitor, site Site, seal *Seal) *Key {
	for _, key := range ks {
		if key.id != [2]byte(t[keyAt:]) {
			continue
		}
		if site.Line != "" {
			if want := key.seal(t, v.Client, site); subtle.ConstantTimeCompare(want[:], seal[:]) == 1 {
				return key
			}
		} else if mac := key.mac(t, v); subtle.ConstantTimeCompare(mac[:], t[macAt:]) == 1 {
			return key
		}
	}
	return nil
}
