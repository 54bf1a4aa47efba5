package evaluation

import "github.com/subak-io/subak/allocator"

// serving models how a location serves demand, given its targets.
type serving struct {
	nodes int
	// guard is the rate that each cell can keep under revocable lending. It is nil if cells do
	// not lend.
	guard []allocator.Rate
}

// serve writes the rate that each cell serves to dst. The targets are in may.
//
// Without lending, a cell serves its demand up to its target. With lending, a location pools its
// targets and serves its classes in order of priority, but reserves each lower class's demand up
// to its guard.
func (s *serving) serve(dst, may, demand []allocator.Rate) {
	if s.guard == nil {
		for c := range dst {
			dst[c] = min(demand[c], may[c])
		}
		return
	}
	for i := range s.nodes {
		var left, kept allocator.Rate
		for c := i; c < len(may); c += s.nodes {
			left += may[c]
			kept += s.keeps(c, may, demand)
		}
		for c := i; c < len(may); c += s.nodes {
			kept -= s.keeps(c, may, demand)
			dst[c] = min(demand[c], left-kept)
			left -= dst[c]
		}
	}
}

// keeps returns the part of cell c's demand that is guaranteed to be served.
func (s *serving) keeps(c int, may, demand []allocator.Rate) allocator.Rate {
	return min(may[c], s.guard[c], demand[c])
}
