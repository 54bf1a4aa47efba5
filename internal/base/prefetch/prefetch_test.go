package prefetch

import (
	"bytes"
	"testing"
	"unsafe"
)

// A load instead of a prefetch would crash here, and a loop that misses its end would not return.
func TestAnyAddressAndSizeIsSafeAndChangesNothing(t *testing.T) {
	memory := bytes.Repeat([]byte{7}, 256)
	for _, base := range []unsafe.Pointer{nil, unsafe.Pointer(&memory[0])} {
		Line(base)
		for _, size := range []int{-1, 0, 1, 63, 64, 65, 1 << 16} {
			Span(base, 0, size)
			Span(base, 1<<30+1, size)
		}
	}
	if bytes.Count(memory, []byte{7}) != len(memory) {
		t.Errorf("the memory has become %v", memory)
	}
}
