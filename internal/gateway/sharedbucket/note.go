package sharedbucket

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/subak-io/subak/internal/base/decode"
)

// Kind is what a note does. The numbers are part of the format.
type Kind uint8

// The kinds of note.
const (
	Request Kind = 1 + iota // for tokens and room; it replaces the sender's earlier asks
	Grant                   // the answer
	Offer                   // the sender has tokens that fit in none of its buckets
)

// Urgency says which of a giver's tokens an ask may have.
type Urgency uint8

// The moods.
const (
	Sustained  Urgency = iota // the asker has long been short, and gets what the giver does not need
	Brief                     // it has only just run out
	NoShortage                // it lacks nothing, and answers an offer
)

// ID names an ask by the life that sent it, and that life's clock at its first sending.
type ID struct {
	Incarnation uint64
	At          int64
}

func (a ID) compare(b ID) int {
	return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.At, b.At))
}

// Message is a message between two nodes. It names budget and class, since the two may be in
// different epochs. Amounts are micro-units.
type Message struct {
	Kind          Kind
	Budget, Class string
	ID            ID
	// An ask is for Tokens that fit in the asker's bucket, and for Room, full of tokens if possible.
	// A gift has both as they were given, and Room includes what is renewed.
	Tokens, Capacity int64

	// The rest belongs to asks.
	Urgency Urgency
	InUse   int64  // the giver's room that the asker still uses
	Goal    int64  // what its smallest refused call needs
	Since   uint64 // the wall clock when a call began to lack room, or 0
}

const (
	nameMax   = 255
	amountMax = 1 << 60
)

// Append encodes the note.
func (n *Message) Append(dst []byte) []byte {
	for _, x := range [...]uint64{
		uint64(n.Kind), n.ID.Incarnation, uint64(n.ID.At), uint64(n.Tokens), uint64(n.Capacity), uint64(n.Urgency), uint64(n.InUse), uint64(n.Goal), n.Since,
	} {
		dst = binary.AppendUvarint(dst, x)
	}
	for _, name := range [...]string{n.Budget, n.Class} {
		dst = append(binary.AppendUvarint(dst, uint64(len(name))), name...)
	}
	return dst
}

// Parse decodes untrusted bytes. It skips what follows, so that a later version can add fields.
func Parse(b []byte) (n Message, ok bool) {
	r := decode.VarintReader{Rest: b}
	amount := func() int64 { return int64(r.Uint(amountMax)) }
	n.Kind, n.ID = Kind(r.Uint(math.MaxUint8)), ID{r.Uint(math.MaxUint64), int64(r.Uint(math.MaxUint64))}
	n.Tokens, n.Capacity, n.Urgency = amount(), amount(), Urgency(r.Uint(uint64(NoShortage)))
	n.InUse, n.Goal, n.Since = amount(), amount(), r.Uint(math.MaxUint64)
	for _, name := range [...]*string{&n.Budget, &n.Class} {
		size := int(r.Uint(nameMax))
		if r.Failed || size > len(r.Rest) {
			return Message{}, false
		}
		*name, r.Rest = string(r.Rest[:size]), r.Rest[size:]
	}
	return n, true
}
