package gossip

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Conflict describes two nodes that use the same name.
type Conflict struct {
	Name  string
	Addr  string // the node that holds the name in this node's member list
	Other string // the second node that claims it
	Count int    // how often that was noticed
	Last  time.Time
}

const maxConflicts = 64

// conflictTable keeps the latest conflict per name. The zero value is ready.
type conflictTable struct {
	mu     sync.Mutex
	byName map[string]Conflict
}

func (t *conflictTable) note(c Conflict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName = map[string]Conflict{}
	}
	old, known := t.byName[c.Name]
	if known || len(t.byName) < maxConflicts { // if the table is full, the caller still counts and logs the conflict
		c.Count = old.Count + 1
		t.byName[c.Name] = c
	}
}

func (t *conflictTable) list() []Conflict {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.byName), func(a, b Conflict) int { return cmp.Compare(a.Name, b.Name) })
}
