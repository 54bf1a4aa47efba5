// Package decode decodes untrusted msgpack from other processes, using memory proportional to the
// input's size, and a bounded stack.
package decode

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// depthMax bounds the nesting of arrays and maps. The library recurses without a bound, also when it skips an
// unknown field, and no recover catches a stack overflow. Subak's messages have fewer than ten levels.
const depthMax = 32

var (
	errTooDeep   = fmt.Errorf("msgpack: nested more than %d deep", depthMax)
	errExtension = errors.New("msgpack: an extension is empty, cut short, or in place of a map")
)

// Msgpack is msgpack.Unmarshal for untrusted bytes. Like that, it ignores what follows the first value.
func Msgpack(b []byte, v any) error {
	_, err := Next(b, v)
	return err
}

// Next decodes one value of b into each target, and returns the remaining bytes.
//
// The library allocates according to the length prefixes in the input, so Next first validates the lengths and the
// nesting. It also panics on some values of the wrong type, such as nil for a time.Time, for which Next returns an error.
func Next(b []byte, targets ...any) (rest []byte, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			rest, err = nil, fmt.Errorf("msgpack: cannot decode: %v", cause)
		}
	}()
	in := &input{Reader: bytes.NewReader(b)}
	dec := msgpack.NewDecoder(in)
	if err := in.validate(dec, len(targets), 0); err != nil {
		return nil, err
	}
	end := in.offset()
	in.Reset(b[:end])
	if err := dec.DecodeMulti(targets...); err != nil {
		return nil, err
	}
	return b[end:], nil
}

// input is the decoder's reader. Where the library expects a map, it decodes an extension's payload as further
// values, which validate has not seen. It reads the codes of values byte by byte, and a payload as a whole, so input
// refuses to return the first byte of a payload alone.
type input struct {
	*bytes.Reader
	payloads []int64 // the offsets of the extensions' payloads, ascending
}

func (in *input) offset() int64 { return in.Size() - int64(in.Len()) }

func (in *input) ReadByte() (byte, error) {
	if _, isPayload := slices.BinarySearch(in.payloads, in.offset()); isPayload {
		return 0, errExtension
	}
	return in.Reader.ReadByte()
}

// validate passes over the given number of values, which are inside depth arrays and maps.
func (in *input) validate(dec *msgpack.Decoder, values, depth int) error {
	if depth > depthMax {
		return errTooDeep
	}
	for range values {
		inner, err := in.skipHead(dec)
		if err == nil && inner > 0 {
			err = in.validate(dec, inner, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// skipHead passes over one value except for the values inside it, and returns their number.
func (in *input) skipHead(dec *msgpack.Decoder) (inner int, err error) {
	code, err := dec.PeekCode()
	switch {
	case err != nil:
		return 0, err
	case msgpcode.IsFixedArray(code), code == msgpcode.Array16, code == msgpcode.Array32:
		return dec.DecodeArrayLen()
	case msgpcode.IsFixedMap(code), code == msgpcode.Map16, code == msgpcode.Map32:
		entries, err := dec.DecodeMapLen()
		return 2 * entries, err
	case msgpcode.IsExt(code):
		return 0, in.skipExtension(dec)
	}
	return 0, dec.Skip()
}

func (in *input) skipExtension(dec *msgpack.Decoder) error {
	_, size, err := dec.DecodeExtHeader()
	if err != nil {
		return err
	}
	if size <= 0 || size > in.Len() {
		return errExtension
	}
	in.payloads = append(in.payloads, in.offset())
	_, err = in.Seek(int64(size), io.SeekCurrent)
	return err
}
