//go:build subak_portable

package bucket

import (
	"sync"
	"sync/atomic"
)

// ProcPin imitates runtime.procPin with a sync.Pool. It is slower, and the processor numbers that
// it returns have gaps.
func ProcPin() int {
	n := numbers.Get().(*int)
	c := *n
	numbers.Put(n)
	return c
}

// ProcUnpin must follow ProcPin at once.
func ProcUnpin() {}

var (
	numbered atomic.Int64
	numbers  = sync.Pool{New: func() any {
		n := int(numbered.Add(1))
		return &n
	}}
)
