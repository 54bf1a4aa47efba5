//go:build slow

package nodes

import (
	"slices"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// limitRequest records that somebody asked for a value of a limit.
type limitRequest struct {
	value    int
	revision int        // that put the value into the file, or 0 for a command
	after    requestSet // the requests that its node had received before
}

// requestSet has one bit for each index in [limitHistory.requests].
type requestSet uint64

func (s requestSet) has(i int) bool { return s>>i&1 != 0 }

// limitHistory models one limit: who asked for which value, and which machines can have received that.
type limitHistory struct {
	requests []limitRequest
	received [routineMachines]requestSet
}

func (h *limitHistory) ask(nodes history.Set, value, revision int) {
	if len(h.requests) == 64 {
		panic("the script changes one limit too often")
	}
	after := h.received[firstOf(nodes)]
	for machine := range nodes.Each {
		h.received[machine] = after | 1<<len(h.requests)
	}
	h.requests = append(h.requests, limitRequest{value, revision, after})
}

// spread gives a group the requests that its members have. Those of its other nodes are void.
func (h *limitHistory) spread(group, members history.Set) {
	var all requestSet
	for machine := range (group & members).Each {
		all |= h.received[machine]
	}
	for machine := range group.Each {
		h.received[machine] = all
	}
}

// any reports whether one of the requests in the set matches.
func (h *limitHistory) any(set requestSet, matches func(limitRequest) bool) bool {
	for i, r := range h.requests {
		if set.has(i) && matches(r) {
			return true
		}
	}
	return false
}

// lastFromFile returns the last value in the set that came from a file, or 0.
func (h *limitHistory) lastFromFile(set requestSet) int {
	for i, r := range slices.Backward(h.requests) {
		if set.has(i) && r.revision != 0 {
			return r.value
		}
	}
	return 0
}

// latest returns the indexes of the requests in the set that no other has followed.
func (h *limitHistory) latest(set requestSet) (indexes []int) {
	for i := range h.requests {
		if set.has(i) && !h.any(set, func(r limitRequest) bool { return r.after.has(i) }) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// allowed returns the values that the limit may have at a machine. That is the latest request. If both
// sides of a partition made one, it is the lower, unless the other side has had that value and moved on.
func (h *limitHistory) allowed(machine int) []int {
	received := h.received[machine]
	latest := h.latest(received)
	var all, current []int
	common := received
	for _, i := range latest {
		own := h.requests[i]
		common &= own.after
		all = append(all, own.value)
		if !h.any(received&^own.after&^(1<<i), func(r limitRequest) bool { return r.value == own.value }) {
			current = append(current, own.value)
		}
	}
	if len(current) == 0 {
		return all
	}
	lowest := slices.Min(current)
	for _, i := range h.latest(common) {
		if h.requests[i].value == lowest { // a side that went back to the common value may count as unchanged
			return current
		}
	}
	return []int{lowest}
}
