// Package paged provides an array whose memory is allocated page by page, on first write. A table
// sized for a flood of keys then costs almost nothing while idle.
//
// Pages are never moved or freed, so pointers into them stay valid. All methods are safe for
// concurrent use. Only the first write to a page takes a lock.
package paged

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

// Bytes is the recommended page size. With smaller pages, the table of page pointers would not fit
// in the CPU cache.
const Bytes = 4096

// growth is the factor by which an Array's total memory grows when its preallocated pages run out.
// With this factor, even a large Array allocates only about ten times.
const growth = 3

// Array is a fixed number of pages of type P. The zero value has none. It must not be copied.
type Array[P any] struct {
	length uint64
	// directory points to the first element of the table of page pointers, which has Array.length
	// entries. It is nil before the first write. A pointer to a slice would cost each lookup
	// another load.
	directory atomic.Pointer[atomic.Pointer[P]]
	prepare   func(page *P, index uint64)

	mu    sync.Mutex // guards what follows, and the writes to the directory
	used  uint64
	spare []P
}

// Init sets the number of pages. prepare, if not nil, initializes each page before it becomes
// visible.
func (a *Array[P]) Init(pages int, prepare func(page *P, index uint64)) {
	a.length, a.prepare = uint64(pages), prepare
}

// Peek returns page i, or nil if At has not allocated it.
func (a *Array[P]) Peek(i uint64) *P {
	first := a.directory.Load()
	if first == nil || i >= a.length {
		return nil
	}
	return (*atomic.Pointer[P])(unsafe.Add(unsafe.Pointer(first), uintptr(i)*unsafe.Sizeof(*first))).Load()
}

// At returns page i, allocating it if needed.
func (a *Array[P]) At(i uint64) *P {
	if page := a.Peek(i); page != nil {
		return page
	}
	return a.add(i)
}

func (a *Array[P]) add(i uint64) *P {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.directory.Load() == nil {
		a.directory.Store(&make([]atomic.Pointer[P], a.length)[0])
	}
	entry := &unsafe.Slice(a.directory.Load(), a.length)[i]
	if page := entry.Load(); page != nil {
		return page
	}
	if len(a.spare) == 0 {
		a.spare = make([]P, min(max((growth-1)*a.used, 1), a.length-a.used))
	}
	page := &a.spare[0]
	a.spare, a.used = a.spare[1:], a.used+1
	if a.prepare != nil {
		a.prepare(page, i)
	}
	entry.Store(page)
	return page
}
