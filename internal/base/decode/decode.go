// Package decode reads msgpack that comes from another process, in memory that fits its size.
package decode

import (
	"bytes"

	"github.com/vmihailenco/msgpack/v5"
)

// Msgpack is msgpack.Unmarshal for bytes that may be damaged. That function believes the lengths in
// them, and keeps the buffer that it has grown for one, so they are first passed over without it.
func Msgpack(b []byte, v any) error {
	if err := msgpack.NewDecoder(bytes.NewReader(b)).Skip(); err != nil {
		return err
	}
	return msgpack.Unmarshal(b, v)
}
