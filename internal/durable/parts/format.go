package parts

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"slices"
	"time"
)

// A part has the same encoding on disk, on the wire and in a snapshot: a line that names the
// format, a line with the Head as JSON, the body, and a CRC-32 of all preceding bytes.

const (
	monthLayout  = "2006-01"
	maxHeadBytes = 1 << 10 // includes the format line
	maxPartBytes = 32 << 20
)

var errPart = errors.New("it is torn, was changed by hand, or is of a later version")

// Head is the metadata of one version of a part, which holds the counts of one process in one
// month.
type Head struct {
	ID      uint64 `json:"id"`
	Version uint64 `json:"version"`
	Month   string `json:"month"`
	Node    string `json:"node"`
	// From and Until bound the time in which the process recorded these counts, in Unix
	// milliseconds of its node's clock. No count from that time is missing.
	From   int64 `json:"from"`
	Until  int64 `json:"until"`
	Closed bool  `json:"closed,omitempty"`
	// Empty is true if nothing has been counted yet. Imported marks counts that were added with
	// [Store.AddClosed]. Their From and Until are the time of the import, and they belong to no
	// process.
	Empty    bool `json:"empty,omitempty"`
	Imported bool `json:"imported,omitempty"`
	Size     int  `json:"size,omitempty"` // size of the encoded part in bytes; not stored
}

// IsMonth reports whether text is a month in the form 2026-03.
func IsMonth(text string) bool {
	_, err := time.Parse(monthLayout, text)
	return err == nil
}

func (s *storage) encode(h Head, body []byte) *encodedPart {
	head, _ := json.Marshal(h) // cannot fail: only strings and integers
	data := slices.Concat([]byte(s.format), head, []byte{'\n'}, body, make([]byte, crc32.Size))
	end := len(data) - crc32.Size
	binary.BigEndian.PutUint32(data[end:], crc32.ChecksumIEEE(data[:end]))
	h.Size = len(data)
	return &encodedPart{h, data}
}

// split validates an encoded part, except for its body, and returns the head and the body. The
// month must be valid, since it is used as a directory name.
func (s *storage) split(data []byte) (h Head, body []byte, err error) {
	end := len(data) - crc32.Size
	if end < 0 || len(data) > maxPartBytes || crc32.ChecksumIEEE(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return h, nil, errPart
	}
	rest, ours := bytes.CutPrefix(data[:end], []byte(s.format))
	head, body, whole := bytes.Cut(rest, []byte("\n"))
	if !ours || !whole || len(s.format)+len(head) >= maxHeadBytes || json.Unmarshal(head, &h) != nil || !IsMonth(h.Month) || h.Version == 0 {
		return h, nil, errPart
	}
	h.Size = len(data)
	return h, body, nil
}

// decode validates an untrusted encoded part. The result refers to data without copying it.
func (s *storage) decode(data []byte) (*encodedPart, error) {
	h, body, err := s.split(data)
	if err != nil || !s.valid(body) {
		return nil, errPart
	}
	return &encodedPart{h, data}, nil
}
