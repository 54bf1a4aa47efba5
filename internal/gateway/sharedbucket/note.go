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
	Ask   Kind = 1 + iota // for tokens and room; it replaces the sender's earlier asks
	Gift                  // the answer
	Offer                 // the sender has tokens that fit in none of its buckets
)

// Mood says which of a giver's tokens an ask may have.
type Mood uint8

// The moods.
const (
	Lasting Mood = iota // the asker has long been short, and gets what the giver does not need
	Brief               // it has only just run out
	Spare               // it lacks nothing, and answers an offer
)

// ID names an ask by the life that sent it, and that life's clock at its first sending.
type ID struct {
	Life uint64
	At   int64
}

func (a ID) compare(b ID) int { return cmp.Or(cmp.Compare(a.Life, b.Life), cmp.Compare(a.At, b.At)) }

// Note is a message between two nodes. It names budget and class, since the two may be in
// different epochs. Amounts are micro-units.
type Note struct {
	Kind          Kind
	Budget, Class string
	ID            ID
	// An ask is for Tokens that fit in the asker's bucket, and for Room, full of tokens if possible.
	// A gift has both as they were given, and Room includes what is renewed.
	Tokens, Room int64

	// The rest belongs to asks.
	Mood  Mood
	Holds int64  // the giver's room that the asker still uses
	Goal  int64  // what its smallest refused call needs
	Since uint64 // the wall clock when a call began to lack room, or 0
}

const (
	nameMax   = 255
	amountMax = 1 << 60
)

// Append encodes the note.
func (n *Note) Append(dst []byte) []byte {
	for _, x := range [...]uint64{
		uint64(n.Kind), n.ID.Life, uint64(n.ID.At), uint64(n.Tokens), uint64(n.Room), uint64(n.Mood), uint64(n.Holds), uint64(n.Goal), n.Since,
	} {
		dst = binary.AppendUvarint(dst, x)
	}
	for _, name := range [...]string{n.Budget, n.Class} {
		dst = append(binary.AppendUvarint(dst, uint64(len(name))), name...)
	}
	return dst
}

// Parse decodes untrusted bytes. It skips what follows, so that a later version can add fields.
func Parse(b []byte) (n Note, ok bool) {
	r := decode.VarintReader{Rest: b}
	amount := func() int64 { return int64(r.Uint(amountMax)) }
	n.Kind, n.ID = Kind(r.Uint(math.MaxUint8)), ID{r.Uint(math.MaxUint64), int64(r.Uint(math.MaxUint64))}
	n.Tokens, n.Room, n.Mood = amount(), amount(), Mood(r.Uint(uint64(Spare)))
	n.Holds, n.Goal, n.Since = amount(), amount(), r.Uint(math.MaxUint64)
	for _, name := range [...]*string{&n.Budget, &n.Class} {
		size := int(r.Uint(nameMax))
		if r.Failed || size > len(r.Rest) {
			return Note{}, false
		}
		*name, r.Rest = string(r.Rest[:size]), r.Rest[size:]
	}
	return n, true
}
