package ledger

import "encoding/binary"

// Tag identifies an optional extension field of a row. The numbers are part of the wire format.
type Tag uint8

// The tags in use.
const (
	TagTakeover Tag = 1 + iota
	TagSteering
	TagTenants
	TagWindows
	TagMembership
	TagCredits
	TagTraffic
	TagTrial
	TagTurns
	TagAdapt
	TagBackends
	TagBuckets
	tagSupport
	// 14 says which program a node runs.

	tagCount = 16
)

// Tagged holds the optional extension fields (parts) of a row in wire format: for each, the varint
// 16*length + tag, then its bytes. Every encoding of a row carries all of them. The feature that
// owns a tag validates the bytes, and unknown tags are ignored.
type Tagged []byte

// With returns t with part appended as the extension field for tag. An empty part adds nothing.
// Like append, With may reuse the memory of t.
func (t Tagged) With(tag Tag, part []byte) Tagged {
	if len(part) == 0 {
		return t
	}
	return append(binary.AppendUvarint(t, uint64(len(part))*tagCount+uint64(tag%tagCount)), part...)
}

// Part returns the bytes of the first extension field with the given tag, or nil. A truncated field
// counts as absent. The caller must not modify the result.
func (t Tagged) Part(tag Tag) []byte {
	for len(t) > 0 {
		head, n := binary.Uvarint(t)
		if n <= 0 || head/tagCount > uint64(len(t)-n) {
			return nil
		}
		end := n + int(head/tagCount)
		if Tag(head%tagCount) == tag && end > n {
			return t[n:end:end]
		}
		t = t[end:]
	}
	return nil
}
