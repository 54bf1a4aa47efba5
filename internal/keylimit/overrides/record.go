package overrides

import (
	"bytes"
	"cmp"
	"unicode/utf8"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Kind is the type of a record. A key has one record of each kind, so that a reset at one node and
// a concurrent new limit at another both take effect.
type Kind uint8

// The kinds.
const (
	Limits Kind = iota // the key has its own limits
	Reset              // the key's counts were reset
	kinds
)

// Size limits, which guarantee that a record fits in one packet.
const (
	MaxNoteBytes    = 120
	maxNameBytes    = 256
	MaxAddressBytes = 96
	maxTime         = 1 << 53
)

// Record is one override or reset of one key. Times are Unix milliseconds. The JSON form is the
// format of the overrides file.
type Record struct {
	Key  uint64 `json:"key,string"`
	Kind Kind   `json:"kind,omitempty"`
	// Stamp is the timestamp that orders records with the same key and kind.
	Stamp int64 `json:"stamp"`
	// Ends is when the record expires, or 0 for never. An expired record is kept as a tombstone for
	// the Retention period.
	Ends int64 `json:"ends,omitempty"`
	// Removed marks the record as a tombstone regardless of the local clock. Ends must then be set.
	Removed bool           `json:"removed,omitempty"`
	Allowed policy.Allowed `json:"allowed,omitzero"`
	// Unit is the unit that the key limit had when the record was created.
	Unit string `json:"unit,omitempty"`

	// The remaining fields describe the record to operators.
	Limit   string `json:"limit,omitempty"`
	Scope   uint32 `json:"scope,omitempty"`   // see keylimit.Entry.Scope
	Address string `json:"address,omitempty"` // the plaintext key, if it is not a secret
	Note    string `json:"note,omitempty"`
}

// Applies reports whether the record is in force.
func (r *Record) Applies(now int64) bool { return !r.Removed && (r.Ends == 0 || now < r.Ends) }

// Number returns the value that a reset mixes into the IDs of its key's counts, which starts them
// from zero. It scrambles the timestamp: the value is added to a number that identifies the
// amount's period, and a small change could give one period the former ID of another.
func (r *Record) Number() uint64 { return uint64(r.Stamp) * 0x9e3779b97f4a7c15 }

func (r *Record) pastRetention(now int64) bool {
	return r.Ends != 0 && now >= r.Ends+Retention.Milliseconds()
}

// Valid reports whether the fields are within their bounds.
func (r *Record) Valid() bool {
	fits := func(s string, limit int) bool { return len(s) <= limit && utf8.ValidString(s) }
	switch {
	case r.Kind >= kinds:
		return false
	case r.Stamp <= 0 || r.Stamp >= maxTime || r.Ends < 0 || r.Ends >= maxTime:
		return false
	case r.Removed && r.Ends == 0: // the retention of a tombstone counts from Ends
		return false
	case !fits(r.Limit, maxNameBytes) || !fits(r.Unit, maxNameBytes) || !fits(r.Address, MaxAddressBytes) || !fits(r.Note, MaxNoteBytes):
		return false
	}
	return r.Allowed.Validate() == nil
}

// storedRecord is a record in a Set.
type storedRecord struct {
	Record
	sum     uint64 // checksum of all fields
	applied bool
}

func newStoredRecord(r *Record) *storedRecord {
	var b bytes.Buffer
	c := writer(&b)
	r.code(c)
	return &storedRecord{Record: *r, sum: siphash.Hash(0, 0, b.Bytes())}
}

// supersedes reports whether this record replaces other, which has the same key and kind. The order
// is total and the same on all nodes. If the timestamps are equal, a removal loses, because it was
// aimed at an earlier record.
func (r *storedRecord) supersedes(other *storedRecord) bool {
	rank := func(x *storedRecord) int {
		if x.Removed {
			return 0
		}
		return 1
	}
	//mutant:later-wins set true
	return cmp.Or(cmp.Compare(r.Stamp, other.Stamp), cmp.Compare(rank(r), rank(other)), cmp.Compare(r.sum, other.sum)) > 0
}
