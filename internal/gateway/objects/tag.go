package objects

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"sync/atomic"

	"github.com/dchest/siphash"
)

// A tag is a suffix of lower-case hexadecimal digits, so an ID keeps its prefix and its alphabet.
// In bytes:
//
//	backend (8) | flags (1) | MAC (8) | tagMark (3)
//
// The MAC is SipHash-2-4 of the backend, the flags, the team's name and the provider's ID. 64 bits
// are enough, because each guess takes a request. Clients store tags, so this format must stay
// readable; a new one needs another tagMark.
const (
	tagMark  = "5bac01"
	tagBytes = 17 // without tagMark
)

type flags uint8

const (
	// isolated marks a tag from a listener that isolates teams. No other tag proves ownership,
	// because elsewhere a team can read any object.
	isolated flags = 1 << iota
	// checkedInput marks a file whose lines were checked as the requests of a batch.
	checkedInput
	// providerOutput marks a file of batch results. The provider wrote it, so its IDs may be tagged.
	providerOutput

	knownFlags = isolated | checkedInput | providerOutput
)

// Key signs and verifies tags. It is safe for concurrent use.
type Key struct {
	k0, k1 uint64
	used   atomic.Bool
}

// NewKey derives a key from one of the cluster's hash secrets.
func NewKey(secret []byte) *Key {
	b, _ := hkdf.Key(sha256.New, secret, nil, "subak object tags", 16) // fails only for a wrong length
	return &Key{k0: binary.LittleEndian.Uint64(b), k1: binary.LittleEndian.Uint64(b[8:])}
}

// Used reports whether the key has signed or verified a tag, so that its secret must be kept.
func (k *Key) Used() bool { return k != nil && k.used.Load() }

func (k *Key) mac(head []byte, team, id string) uint64 {
	if flags(head[8])&isolated == 0 { // any team may use the ID
		team = ""
	}
	b := append(append(append(make([]byte, 0, 160), head...), team...), 0)
	// A cache's name has Vertex's project in front of it in a body, but not in a route.
	return siphash.Hash(k.k0, k.k1, append(b, id[max(0, strings.Index(id, cachePrefix)):]...))
}

// Keys is an immutable set of a cluster's keys.
type Keys struct {
	// List begins with the key that signs. It is empty until the cluster has agreed on a secret.
	List []*Key
}

// CurrentKeys holds the keys that a node uses now. It holds nil if the node has no gateway.
type CurrentKeys = atomic.Pointer[Keys]

// tag returns the suffix for the ID of a team's object.
func (k *Keys) tag(team string, r *ref) string {
	head, key := append(binary.BigEndian.AppendUint64(make([]byte, 0, tagBytes), r.backend), byte(r.flags)), k.List[0]
	key.used.Store(true)
	return hex.EncodeToString(binary.BigEndian.AppendUint64(head, key.mac(head, team, r.id))) + tagMark
}

// parse splits an ID as a client of the team sent it.
func (k *Keys) parse(team, text string) ref {
	rest, marked := strings.CutSuffix(text, tagMark)
	start := len(rest) - 2*tagBytes
	if !marked || start <= 0 || !plainID(text) {
		return ref{id: text}
	}
	b, err := hex.DecodeString(rest[start:])
	if err != nil || flags(b[8])&^knownFlags != 0 {
		return ref{id: text}
	}
	r := ref{id: text[:start], suffix: text[start:], backend: binary.BigEndian.Uint64(b), flags: flags(b[8])}
	for _, key := range k.List {
		if key.mac(b[:9], team, r.id) == binary.BigEndian.Uint64(b[9:]) {
			key.used.Store(true)
			r.signed, r.own = true, r.flags&isolated != 0
			break
		}
	}
	return r
}

// plainID reports whether an ID can stand in JSON and in a path without escapes.
func plainID(id string) bool {
	for i := range len(id) {
		if c := id[i]; !isLetter(c) && !isDigit(c) && strings.IndexByte("-_.:/=@+~", c) < 0 {
			return false
		}
	}
	return id != ""
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
