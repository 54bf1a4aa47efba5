package overrides

import (
	"bytes"
	"cmp"
	"unicode/utf8"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Kind is what a record says of its key. A key has one record of each kind, so that a reset at
// one node and a new limit at another both hold.
type Kind uint8

// The kinds.
const (
	Limits Kind = iota // the key has limits of its own
	Reset              // the key's counts began anew
	kinds
)

// The bounds of a record. With them it fits a packet.
const (
	NoteMost    = 120 // bytes
	nameMost    = 256
	addressMost = 96
	timeMost    = 1 << 53
)

// Record is one decision about one key. Times are ms since 1970. The JSON is that of the file.
type Record struct {
	Key  uint64 `json:"key,string"`
	Kind Kind   `json:"kind,omitempty"`
	// Stamp orders the records of a key and kind.
	Stamp int64 `json:"stamp"`
	// Ends is when the record stops to apply, or 0. It is remembered for Remembered after that.
	Ends int64 `json:"ends,omitempty"`
	// Removed says that it applies no longer, whatever a node's clock shows. Ends is then set.
	Removed bool           `json:"removed,omitempty"`
	Allowed policy.Allowed `json:"allowed,omitzero"`
	// Unit is that of the key limit when the record was made.
	Unit string `json:"unit,omitempty"`

	// The rest is for people.
	Limit   string `json:"limit,omitempty"`
	Scope   uint32 `json:"scope,omitempty"`   // see keys.Entry.Scope
	Address string `json:"address,omitempty"` // the key, if it is no secret
	Note    string `json:"note,omitempty"`
}

// Applies reports whether the record is in force.
func (r *Record) Applies(now int64) bool { return !r.Removed && (r.Ends == 0 || now < r.Ends) }

// Number returns what a reset adds to the IDs of its key's counts. Stamps that are close must give
// numbers that are not, or one amount could get the ID that another had before.
func (r *Record) Number() uint64 { return uint64(r.Stamp) * 0x9e3779b97f4a7c15 }

func (r *Record) forgotten(now int64) bool {
	return r.Ends != 0 && now >= r.Ends+Remembered.Milliseconds()
}

// Valid reports whether the fields are within their bounds.
func (r *Record) Valid() bool {
	fits := func(s string, most int) bool { return len(s) <= most && utf8.ValidString(s) }
	return r.Kind < kinds && r.Stamp > 0 && r.Stamp < timeMost && r.Ends >= 0 && r.Ends < timeMost && (r.Ends > 0 || !r.Removed) &&
		fits(r.Limit, nameMost) && fits(r.Unit, nameMost) && fits(r.Address, addressMost) && fits(r.Note, NoteMost) && r.Allowed.Validate() == nil
}

// held is a record in a set.
type held struct {
	Record
	sum     uint64 // of all fields
	applied bool
}

func hold(r *Record) *held {
	var b bytes.Buffer
	c := writer(&b)
	r.code(c)
	return &held{Record: *r, sum: siphash.Hash(0, 0, b.Bytes())}
}

// beats orders any two records of a key and kind in the same way at all nodes. Of two with one
// stamp, a removal loses: it was meant for an earlier record than the other.
func (h *held) beats(other *held) bool {
	rank := func(x *held) int {
		if x.Removed {
			return 0
		}
		return 1
	}
	//mutant:later-wins set true
	return cmp.Or(cmp.Compare(h.Stamp, other.Stamp), cmp.Compare(rank(h), rank(other)), cmp.Compare(h.sum, other.sum)) > 0
}
