package paged

import (
	"sync"
	"sync/atomic"
	"testing"
)

func TestWritersThatRaceGetTheSamePreparedPage(t *testing.T) {
	const pages, writers = 500, 8
	type page struct {
		index  uint64
		writes atomic.Int64
	}
	var a Array[page]
	a.Init(pages, func(p *page, i uint64) { p.index = i })
	if a.Peek(7) != nil {
		t.Fatal("a page exists before its first write")
	}
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			for i := range uint64(pages) {
				a.At(i * 7 % pages).writes.Add(1)
			}
		})
	}
	all.Wait()
	for i := range uint64(pages) {
		if p := a.Peek(i); p.index != i || p.writes.Load() != writers {
			t.Fatalf("page %d was prepared as %d, and has %d of %d writes", i, p.index, p.writes.Load(), writers)
		}
	}
	if a.Peek(pages) != nil || len(a.spare) > 0 {
		t.Errorf("there are more than %d pages", pages)
	}
}
