package ledger

import "encoding/binary"

// Tag identifies an optional extension field of a row. The numbers are part of the wire format.
type Tag uint8

// All tags in use. A new one goes just before tagsEnd, and into the table of TestEveryTagKeepsItsNumber.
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
	TagSource
	tagEscape // not a field of its own; see Tagged

	tagsEnd
)

// shortTags is the number of tags that fit into the head of a field.
const shortTags = 16

// Tagged holds the optional extension fields (parts) of a row in wire format: for each, the varint
// 16*length + tag, then its bytes. Every encoding of a row carries all of them. The feature that
// owns a tag validates the bytes, and unknown tags are ignored.
//
// A tag of 15 or more is escaped: the head has the tag 15, and the field's first byte is the real tag.
// A reader that does not know the tag skips such a field like any other unknown one.
type Tagged []byte

// With returns t with part appended as the extension field for tag. An empty part adds nothing.
// Like append, With may reuse the memory of t.
func (t Tagged) With(tag Tag, part []byte) Tagged {
	if len(part) == 0 {
		return t
	}
	if tag < tagEscape {
		return append(t.withHead(tag, len(part)), part...)
	}
	t = append(t.withHead(tagEscape, 1+len(part)), byte(tag))
	return append(t, part...)
}

func (t Tagged) withHead(tag Tag, length int) Tagged {
	return binary.AppendUvarint(t, uint64(length)*shortTags+uint64(tag))
}

// Part returns the bytes of the first extension field with the given tag, or nil. A truncated field
// counts as absent. The caller must not modify the result.
func (t Tagged) Part(tag Tag) []byte {
	for len(t) > 0 {
		head, n := binary.Uvarint(t)
		if n <= 0 || head/shortTags > uint64(len(t)-n) {
			return nil
		}
		end := n + int(head/shortTags)
		own, part := Tag(head%shortTags), t[n:end:end]
		if own == tagEscape && len(part) > 0 {
			// Only an escaped tag can stand here, so that each of the others has one encoding.
			own, part = max(Tag(part[0]), tagEscape), part[1:]
		}
		if own == tag && len(part) > 0 {
			return part
		}
		t = t[end:]
	}
	return nil
}
