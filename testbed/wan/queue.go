//go:build linux

package wan

import (
	"slices"
	"sort"
)

// flight is a packet under way. Those due at the same time leave in the order
// in which they entered.
type flight struct {
	due   int64
	order uint64
	link  int    // position of its pair in the table
	cuts  uint32 // of its link when it entered
	data  []byte
}

func (f *flight) before(g *flight) bool {
	return f.due < g.due || f.due == g.due && f.order < g.order
}

// queue is the packets under way, the next one due first. A new one is seldom due before many
// others, so that a sorted slice is fast enough.
type queue []flight

func (q *queue) push(f flight) {
	*q = slices.Insert(*q, sort.Search(len(*q), func(i int) bool { return f.before(&(*q)[i]) }), f)
}

// pop takes the first packet out of a queue that is not empty.
func (q *queue) pop() flight {
	first := (*q)[0]
	*q = (*q)[1:]
	return first
}
