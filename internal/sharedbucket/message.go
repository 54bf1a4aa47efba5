package sharedbucket

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/subak-io/subak/internal/base/varint"
)

// Kind is the type of a message. The values are part of the wire format.
type Kind uint8

// The kinds of message.
const (
	Request Kind = 1 + iota // requests tokens and bucket capacity; replaces the sender's earlier requests
	Grant                   // the response to a Request
	Offer                   // the sender has tokens that fit in none of its buckets
)

// Urgency describes the requester's token shortage. It determines how many of its stored tokens a
// peer is willing to grant.
type Urgency uint8

// The urgencies.
const (
	Sustained  Urgency = iota // the requester has a sustained shortage, and gets only tokens that the peer does not need
	Brief                     // the requester has only just run out of tokens
	NoShortage                // the requester lacks nothing, and is responding to an Offer
)

// ID identifies a request by the sender's incarnation, and that incarnation's clock when the
// request was first sent.
type ID struct {
	Incarnation uint64
	At          int64
}

func (a ID) compare(b ID) int {
	return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.At, b.At))
}

// Message is exchanged between two nodes. It identifies budget and class by name, since the nodes
// may have different config epochs. Amounts are micro-units.
type Message struct {
	Kind          Kind
	Budget, Class string
	ID            ID
	// In a request, Tokens is the number of tokens that fit in the requester's bucket, and Capacity
	// is the additional bucket capacity to borrow, filled with tokens if possible. In a grant, both
	// fields are the amounts given, and Capacity includes previously lent capacity that is renewed.
	Tokens, Capacity int64

	// The remaining fields are used only in requests.
	Urgency Urgency
	InUse   int64  // the bucket capacity, borrowed from the recipient, that the requester still uses
	Goal    int64  // the tokens that the requester's smallest refused call, or its claim, needs
	Since   uint64 // wall clock time in milliseconds since which a call at the requester has needed a larger bucket, or 0
}

const (
	nameMax   = 255
	amountMax = 1 << 60
)

// Append appends the encoded message to dst.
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

// Parse decodes a message from untrusted bytes. It ignores trailing bytes, so that a later version
// can add fields.
func Parse(b []byte) (n Message, ok bool) {
	r := varint.Reader{Rest: b}
	amount := func() int64 { return int64(r.Uint(amountMax)) }
	n.Kind, n.ID = Kind(r.Uint(math.MaxUint8)), ID{r.Uint(math.MaxUint64), int64(r.Uint(math.MaxUint64))}
	n.Tokens = amount()
	n.Capacity = amount()
	n.Urgency = Urgency(r.Uint(uint64(NoShortage)))
	n.InUse = amount()
	n.Goal = amount()
	n.Since = r.Uint(math.MaxUint64)
	for _, name := range [...]*string{&n.Budget, &n.Class} {
		size := int(r.Uint(nameMax))
		if r.Failed || size > len(r.Rest) {
			return Message{}, false
		}
		*name = string(r.Rest[:size])
		r.Rest = r.Rest[size:]
	}
	return n, true
}
