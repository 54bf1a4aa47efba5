package decode

import (
	"runtime"
	"testing"
	"time"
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
