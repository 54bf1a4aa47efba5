package evaluation

import "github.com/subak-io/subak/allocator"

// serving models how a location serves demand, given its targets.
type serving struct {
	nodes int
	// guard is the rate that each cell can keep under revocable lending. It is nil if cells do
	// not lend.
	guard []allocator.Rate
}

// serve writes the rate that each cell serves to dst.
//
// Without lending, a cell serves its demand up to its target. With lending, a location pools its
// targets and serves its classes in order of priority, but reserves each lower class's demand up to
// its guard.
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
