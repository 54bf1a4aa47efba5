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
	MaxNoteBytes    = 120 // bytes
	maxNameBytes    = 256
	maxAddressBytes = 96
	maxTime         = 1 << 53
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

func (r *Record) pastRetention(now int64) bool {
	return r.Ends != 0 && now >= r.Ends+Retention.Milliseconds()
}

// Valid reports whether the fields are within their bounds.
func (r *Record) Valid() bool {
	fits := func(s string, limit int) bool { return len(s) <= limit && utf8.ValidString(s) }
	return r.Kind < kinds && r.Stamp > 0 && r.Stamp < maxTime && r.Ends >= 0 && r.Ends < maxTime && (r.Ends > 0 || !r.Removed) &&
		fits(r.Limit, maxNameBytes) && fits(r.Unit, maxNameBytes) && fits(r.Address, maxAddressBytes) && fits(r.Note, MaxNoteBytes) && r.Allowed.Validate() == nil
}

// storedRecord is a record in a set.
type storedRecord struct {
	Record
	sum     uint64 // of all fields
	applied bool
}

func newStoredRecord(r *Record) *storedRecord {
	var b bytes.Buffer
	c := writer(&b)
	r.code(c)
	return &storedRecord{Record: *r, sum: siphash.Hash(0, 0, b.Bytes())}
}

// supersedes orders any two records of a key and kind in the same way at all nodes. Of two with one
// stamp, a removal loses: it was meant for an earlier record than the other.
func (h *storedRecord) supersedes(other *storedRecord) bool {
	rank := func(x *storedRecord) int {
		if x.Removed {
			return 0
		}
		return 1
	}
	//mutant:later-wins set true
	return cmp.Or(cmp.Compare(h.Stamp, other.Stamp), cmp.Compare(rank(h), rank(other)), cmp.Compare(h.sum, other.sum)) > 0
}
