// Package paged is an array that gets its memory page by page, as it is written to. A table that
// is made for a flood then costs next to nothing while it is idle, and a few pages for a few keys.
//
// Pages never move and are never given back, so pointers into them stay valid. Everything is safe
// for concurrent use. Only the first write to a page takes a lock.
package paged

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

// Bytes is the size that a page should have. Smaller pages need a directory that no longer stays
// in the processor's cache.
const Bytes = 4096

// growth is the factor by which an array's memory grows when its pages are used up. Requests
// therefore allocate about ten times in the life of an array, however large it is.
const growth = 3

// Array is a fixed number of pages of type P. The zero value has none. It must not be copied.
type Array[P any] struct {
	length uint64
	// directory is the first of length pointers to pages, or nil before the first write. A
	// pointer to a slice would cost each lookup another load.
	directory atomic.Pointer[atomic.Pointer[P]]
	prepare   func(page *P, index uint64)

	mu    sync.Mutex // guards what follows, and the writes to the directory
	used  uint64
	spare []P
}

// Init sets the number of pages. prepare, unless nil, fills a page in before anybody sees it.
func (a *Array[P]) Init(pages int, prepare func(page *P, index uint64)) {
	a.length, a.prepare = uint64(pages), prepare
}

// Peek returns a page, or nil if it was never asked for with At.
func (a *Array[P]) Peek(i uint64) *P {
	first := a.directory.Load()
	if first == nil || i >= a.length {
		return nil
	}
	return (*atomic.Pointer[P])(unsafe.Add(unsafe.Pointer(first), uintptr(i)*unsafe.Sizeof(*first))).Load()
}

// At returns a page, and makes it if needed.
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
