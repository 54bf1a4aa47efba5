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

// A part is the same bytes on a disk, on the wire and in a snapshot: a line with the format, a line
// of JSON with the head, the body, and a CRC-32 of all that.

const (
	monthLayout  = "2006-01"
	maxHeadBytes = 1 << 10 // bytes, with the format
	maxPartBytes = 32 << 20
)

var errPart = errors.New("it is torn, was changed by hand, or is of a later version")

// Head describes one version of a part.
type Head struct {
	ID      uint64 `json:"id"`
	Version uint64 `json:"version"`
	Month   string `json:"month"`
	Node    string `json:"node"`
	// The part has all that its process counted From one time Until another, in Unix milliseconds of
	// that node's clock.
	From   int64 `json:"from"`
	Until  int64 `json:"until"`
	Closed bool  `json:"closed,omitempty"`
	// Empty says that nothing is counted yet. Imported marks a part of [Store.AddClosed], whose times
	// say nothing about its counts or its process.
	Empty    bool `json:"empty,omitempty"`
	Imported bool `json:"imported,omitempty"`
	Size     int  `json:"size,omitempty"` // of the part; not stored
}

// IsMonth reports whether a text is such as 2026-03.
func IsMonth(text string) bool {
	_, err := time.Parse(monthLayout, text)
	return err == nil
}

func (s *storage) encode(h Head, body []byte) *encodedPart {
	head, _ := json.Marshal(h) // strings and integers
	data := slices.Concat([]byte(s.format), head, []byte{'\n'}, body, make([]byte, crc32.Size))
	end := len(data) - crc32.Size
	binary.BigEndian.PutUint32(data[end:], crc32.ChecksumIEEE(data[:end]))
	h.Size = len(data)
	return &encodedPart{h, data}
}

// split checks all of a part but its body. The month must be valid, since it names a directory.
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

// decode does not trust its bytes. The result keeps them.
func (s *storage) decode(data []byte) (*encodedPart, error) {
	h, body, err := s.split(data)
	if err != nil || !s.valid(body) {
		return nil, errPart
	}
	return &encodedPart{h, data}, nil
}
