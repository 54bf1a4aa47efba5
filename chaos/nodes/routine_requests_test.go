//go:build slow

package nodes

import (
	"slices"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// limitRequest records that somebody asked for a value of a limit, or with the value 0 for its removal.
type limitRequest struct {
	value int
	index int        // in [limitHistory.requests]
	after requestSet // the requests that its node had received before
	// restores is set if the request only ends a subak limit.
	restores bool

	// The other fields are set only for subak limit.
	command  bool
	replaced int         // the value that would be in force without any command
	waiting  []int       // the other values of the members that the command's node could reach
	earlier  []int       // the values that members had when they learned of the command
	unsure   []int       // the values that the steps do not order with the command
	learned  history.Set // the machines that have learned of it
	at       int         // the number of the newest revision at its time
}

// requestSet has one bit for each index in [limitHistory.requests].
type requestSet uint64

func (s requestSet) has(i int) bool { return s>>i&1 != 0 }

// limitHistory models one value: who asked for what, and which machines can have received that.
type limitHistory struct {
	requests []limitRequest
	received [routineMachines]requestSet
	// outlastsRemoval is set if a node's requests apply once it is a member again.
	outlastsRemoval bool
}

func (h *limitHistory) ask(nodes history.Set, r limitRequest) {
	if len(h.requests) == 64 {
		panic("the script changes one limit too often")
	}
	r.index, r.after = len(h.requests), h.received[firstOf(nodes)]
	for machine := range nodes.Each {
		h.receive(machine, r.after|1<<len(h.requests))
	}
	h.requests = append(h.requests, r)
}

// spread gives a group the requests that its members have. Those of its other nodes are void.
func (h *limitHistory) spread(group, members history.Set) {
	var all requestSet
	for machine := range (group & members).Each {
		all |= h.received[machine]
	}
	for machine := range group.Each {
		h.receive(machine, all)
	}
}

// spreadExceptFrom is like spread, but the requests that only the waiting nodes have reach no others.
func (h *limitHistory) spreadExceptFrom(waiting, group, members history.Set) {
	h.spread(waiting, members)
	h.spread(group&^waiting, members)
	for machine := range waiting.Each {
		h.received[machine] |= h.received[firstOf(group&^waiting)]
	}
}

func (h *limitHistory) receive(machine int, requests requestSet) {
	if h.outlastsRemoval {
		requests |= h.received[machine]
	}
	h.received[machine] = requests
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

// latest returns the indexes of the requests in the set that no other has followed.
func (h *limitHistory) latest(set requestSet) (indexes []int) {
	for i := range h.requests {
		if set.has(i) && !h.any(set, func(r limitRequest) bool { return r.after.has(i) }) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// unordered returns a machine's latest request, or that of each side of a partition. It leaves out a
// request if the other side has had its value and moved on, unless that is true of both.
func (h *limitHistory) unordered(machine int) (current []limitRequest, crossed bool) {
	received := h.received[machine]
	var all []limitRequest
	for _, i := range h.latest(received) {
		own := h.requests[i]
		all = append(all, own)
		hadIt := func(r limitRequest) bool {
			isDeployOfValue := !own.command && own.value != 0
			return r.value == own.value || isDeployOfValue && slices.Contains(r.waiting, own.value)
		}
		switch others := received &^ own.after &^ (1 << i); {
		case !h.any(others, hadIt):
			current = append(current, own)
		case h.returnsToSharedValue(own, others):
			crossed = true
		}
	}
	switch {
	case len(all) == 0:
		return []limitRequest{{}}, false
	case len(current) == 0, crossed:
		return all, true
	}
	return current, false
}

// returnsToSharedValue reports whether a request's side has had its value before, and then another. The other side's
// requests may have followed only the first of the two.
func (h *limitHistory) returnsToSharedValue(own limitRequest, others requestSet) bool {
	ownSide := own.after
	for _, i := range h.latest(others) {
		ownSide &^= h.requests[i].after
	}
	return h.any(ownSide, func(first limitRequest) bool {
		return first.value == own.value && h.any(ownSide, func(r limitRequest) bool { return r.value != own.value && r.after.has(first.index) })
	})
}

// inForce returns the requests that may be in force at a machine. Of two unordered ones, that is the lower.
// A removal is neither lower nor higher than a value.
func (h *limitHistory) inForce(machine int) []limitRequest {
	deployed, isCertain := h.deploysBesideUndoneCommands(machine)
	if isCertain {
		return deployed
	}
	return append(h.laterOrLower(machine), deployed...)
}

// deploysBesideUndoneCommands returns the latest request of a side that has deployed a value, while the other side has had
// only commands and has undone them. The nodes know that for certain unless an earlier deploy may still have been pending.
func (h *limitHistory) deploysBesideUndoneCommands(machine int) (requests []limitRequest, isCertain bool) {
	latest := h.latest(h.received[machine])
	isDeploy := func(r limitRequest) bool { return !r.command && !r.restores && r.index > 0 }
	onlyOn := func(side, other int) requestSet {
		return (h.requests[side].after | 1<<side) &^ h.requests[other].after
	}
	for _, undone := range latest {
		for _, i := range latest {
			if i == undone || !h.requests[undone].restores || h.any(onlyOn(undone, i), isDeploy) || !h.any(onlyOn(i, undone), isDeploy) {
				continue
			}
			r := h.requests[i]
			requests = append(requests, r)
			hadCommand := h.any(onlyOn(undone, i), func(r limitRequest) bool { return r.command })
			isNewValue := isDeploy(r) && r.value != 0 && r.value != h.requests[undone].value
			isCertain = len(latest) == 2 && hadCommand && isNewValue && !h.any(h.requests[undone].after, isDeploy)
		}
	}
	return requests, isCertain
}

func (h *limitHistory) laterOrLower(machine int) []limitRequest {
	current, crossed := h.unordered(machine)
	common := h.received[machine]
	for _, i := range h.latest(common) {
		common &= h.requests[i].after
	}
	lowest := slices.Min(valuesOf(current))
	// A side that went back to the common value may count as unchanged.
	wentBack := slices.ContainsFunc(h.latest(common), func(i int) bool { return h.requests[i].value == lowest })
	if lowest == 0 || wentBack || crossed {
		return current
	}
	return slices.DeleteFunc(current, func(r limitRequest) bool { return r.value != lowest })
}

func valuesOf(requests []limitRequest) (values []int) {
	for _, r := range requests {
		values = append(values, r.value)
	}
	slices.Sort(values)
	return slices.Compact(values)
}
