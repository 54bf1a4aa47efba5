package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// FromUTF16 converts UTF-16 text with a byte order mark to UTF-8, and returns other data unchanged.
// It is for lists that are exported by Excel or PowerShell, rather than written in an editor.
func FromUTF16(data []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(data)%2 != 0, bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")): // truncated, or UTF-32
		return data
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		return data
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}
