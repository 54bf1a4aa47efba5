package evaluation

import "github.com/subak-io/subak/allocator"

// serving models how a location serves demand, given its targets.
type serving struct {
	nodes int
	// guard is, by cell, the rate that higher classes at the same location cannot take from the
	// cell while it has demand. It is nil if the classes of a location do not lend to each other.
	guard []allocator.Rate
}

// serve writes the rate that each cell (one class at one location) serves to dst.
//
// Without lending, a cell serves its demand up to its target. With lending, a location pools the
// targets of its cells and serves its classes in order of priority. It first sets aside each lower
// class's demand, up to that cell's value in s.guard.
func (s *serving) serve(dst, target, demand []allocator.Rate) {
	if s.guard == nil {
		for c := range dst {
			dst[c] = min(demand[c], target[c])
		}
		return
	}
	for i := range s.nodes {
		var left, kept allocator.Rate
		for c := i; c < len(target); c += s.nodes {
			left += target[c]
			kept += s.guaranteed(c, target, demand)
		}
		for c := i; c < len(target); c += s.nodes {
			kept -= s.guaranteed(c, target, demand)
			dst[c] = min(demand[c], left-kept)
			left -= dst[c]
		}
	}
}

// guaranteed returns the part of cell c's demand that is served regardless of the other classes.
func (s *serving) guaranteed(c int, target, demand []allocator.Rate) allocator.Rate {
	return min(target[c], s.guard[c], demand[c])
}
