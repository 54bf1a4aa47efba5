// Package decode decodes untrusted msgpack from other processes, using memory proportional to the
// input's size.
package decode

import (
	"bytes"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"
)

// Msgpack is msgpack.Unmarshal for untrusted bytes. Unmarshal allocates according to the length
// prefixes in the input, and retains the buffer, so Msgpack first validates the lengths by skipping
// over the input. Unmarshal also panics on some values of the wrong type, such as nil for a time.Time,
// for which Msgpack returns an error.
func Msgpack(b []byte, v any) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("msgpack: cannot decode %T: %v", v, cause)
		}
	}()
	if err := msgpack.NewDecoder(bytes.NewReader(b)).Skip(); err != nil {
		return err
	}
	return msgpack.Unmarshal(b, v)
}
