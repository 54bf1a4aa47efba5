// Package decode decodes untrusted msgpack from other processes, using memory proportional to the
// input's size.
package decode

import (
	"bytes"

	"github.com/vmihailenco/msgpack/v5"
)

// Msgpack is msgpack.Unmarshal for untrusted bytes. Unmarshal allocates according to the length
// prefixes in the input, and retains the buffer, so Msgpack first validates the lengths by skipping
// over the input.
func Msgpack(b []byte, v any) error {
	if err := msgpack.NewDecoder(bytes.NewReader(b)).Skip(); err != nil {
		return err
	}
	return msgpack.Unmarshal(b, v)
}
