package wire

import (
	"bytes"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// Earlier releases wrote their packets and files with the library.
func FuzzIntegersMatchTheLibrary(f *testing.F) {
	for bits := range 65 {
		f.Add(uint64(1)<<bits, []byte{0xc0 + byte(bits), 1, 2, 3, 4, 5, 6, 7, 8})
		f.Add(uint64(1)<<bits-1, []byte{0x40 + byte(bits)})
	}
	f.Fuzz(func(t *testing.T, n uint64, input []byte) {
		var want bytes.Buffer
		if err := msgpack.NewEncoder(&want).EncodeUint(n); err != nil {
			t.Fatal(err)
		}
		encoded := appendUint(nil, n)
		if !bytes.Equal(encoded, want.Bytes()) {
			t.Fatalf("%d is written as %x, want %x", n, encoded, want.Bytes())
		}
		if got, size := parseUint(append(encoded, input...)); got != n || size != len(encoded) {
			t.Errorf("%x is read as %d, of %d bytes", encoded, got, size)
		}
		for end := range encoded {
			if _, size := parseUint(encoded[:end]); size != 0 {
				t.Errorf("%d bytes of %x are accepted", end, encoded)
			}
		}
		if got, size := parseUint(input); size > 0 {
			if want, err := msgpack.NewDecoder(bytes.NewReader(input[:size])).DecodeUint64(); err != nil || got != want {
				t.Errorf("%x is read as %d; the library gives %d, %v", input, got, want, err)
			}
		}
	})
}
