package repeat

import (
	"sync"
	"testing"
	"time"
)

func TestFirstMarkAllocatesTheTableOnce(t *testing.T) {
	table := NewTable(1 << 10)
	if table.Find(0, 1).Repeat() || table.words.Peek(0) != nil {
		t.Error("looking made the table, or found something in none")
	}
	var all sync.WaitGroup
	for k := range uint64(8) {
		all.Go(func() { table.Refused(0, (k+1)<<tagShift|2*k, Mark{}, time.Minute) })
	}
	all.Wait()
	for k := range uint64(8) {
		if !table.Find(0, (k+1)<<tagShift|2*k).Repeat() {
			t.Errorf("mark %d is lost: it went into a table that another one replaced", k)
		}
	}
	if table.words.Peek(1) != nil {
		t.Error("a page without marks was made")
	}
}
