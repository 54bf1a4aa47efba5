package decode

import (
	"encoding/binary"
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

func TestAFalseLengthTakesLittleMemory(t *testing.T) {
	var v struct {
		Part []byte `msgpack:"p"`
	}
	if err := Msgpack([]byte("\x81\xa1p\xc4\x01x"), &v); err != nil || string(v.Part) != "x" {
		t.Fatalf("got %q, %v", v.Part, err)
	}
	const times, most = 20, 8 << 20
	for _, damaged := range []string{"\x81\xc6\x10\x00\x00\x00", "\x81\xa1p\xc6\x10\x00\x00\x00"} { // length prefixes of 256 MiB, for a key and for a value
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range times {
			v.Part = nil
			if Msgpack([]byte(damaged), &v) == nil {
				t.Fatalf("%q was read", damaged)
			}
		}
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc > times*most {
			t.Errorf("%q took %d MiB each time", damaged, (after.TotalAlloc-before.TotalAlloc)/times>>20)
		}
	}
}

// A damaged packet must not end the node.
func TestNilInPlaceOfATimeIsAnError(t *testing.T) {
	var v struct{ At time.Time }
	if Msgpack([]byte("\x81\xa2At\xc0"), &v) == nil {
		t.Errorf("got %v, want an error", v.At)
	}
}

// nested returns 8 MiB that open one level after another, and the innermost value.
func nested(level string) string { return strings.Repeat(level, 8<<20/len(level)) + "\x01" }

func TestDeepNestingIsAnError(t *testing.T) {
	arrays := nested("\x91")
	asBin := string(binary.BigEndian.AppendUint32([]byte{0xc6}, uint32(len(arrays)))) + arrays
	for name, input := range map[string]string{
		"arrays":           arrays,
		"long arrays":      nested("\xdc\x00\x01"),
		"values of maps":   nested("\x81\xa0"),
		"keys of maps":     nested("\x81"),
		"an unknown field": "\x81\xa1x" + arrays,
		// In place of a map, the library decodes an extension's payload. This one ends inside a value,
		// which swallows the header of the following bin, so that its content is decoded too.
		"behind an extension": "\x82\xa1M\xc7\x06\x01\x81\xa0\x81\xa0\x92\xc4\x05" + asBin,
	} {
		t.Run(name, func(t *testing.T) {
			var v struct{ M map[string]struct{ N int } }
			if Msgpack([]byte(input), &v) == nil {
				t.Error("got no error")
			}
		})
	}
}

func TestUnknownFieldsAndTimesAreRead(t *testing.T) {
	type message struct {
		At time.Time
		N  int
	}
	want := message{time.Unix(0x81<<24, 0), 7} // the time's first byte is also the header of a map
	unknown := []any{map[string]any{"at": want.At, "list": []any{nil, 1.5, []byte("x")}}}
	input, err := msgpack.Marshal(map[string]any{"At": want.At, "N": want.N, "Unknown": unknown})
	var got message
	if err := errors.Join(err, Msgpack(input, &got)); err != nil || !got.At.Equal(want.At) || got.N != want.N {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
