//go:build linux

package run

import (
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/scenario"
	"github.com/subak-io/subak/testbed/wan"
)

// fabric computes each link's rule from the topology's delays, the scenario's rule and the
// active faults. The origin is the host after the last node, and its links are never impaired.
type fabric struct {
	top    topology.Topology
	always scenario.Rule
	// backends has the topology index of each backend host's location. Links to backends have delay
	// but no faults.
	backends []int

	mu   sync.Mutex // guards cuts and serializes apply
	cuts []*cut
}

// cut reports whether a fault blocks the link from src to dst, both nodes.
type cut func(src, dst int) bool

func newFabric(t topology.Topology, always scenario.Rule) *fabric {
	return &fabric{top: t, always: always}
}

// setter has the signature of [wan.Net.Set].
type setter func(edit func(src, dst int, r *wan.Rule))

// apply installs the current link rules in the network.
func (f *fabric) apply(set setter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applyLocked(set)
}

// with activates the cut c, and returns a function that heals it.
func (f *fabric) with(set setter, c cut) (undo func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cuts = append(f.cuts, &c)
	f.applyLocked(set)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.cuts = slices.DeleteFunc(f.cuts, func(other *cut) bool { return other == &c })
		f.applyLocked(set)
	}
}

func (f *fabric) applyLocked(set setter) {
	nodes := len(f.top.Places)
	set(func(src, dst int, r *wan.Rule) {
		*r = wan.Rule{}
		if node, j := min(src, dst), max(src, dst)-nodes-1; node < nodes && j >= 0 {
			r.Delay = f.top.OneWay[node][f.backends[j]]
		}
		if src >= nodes || dst >= nodes {
			return
		}
		// A scenario's jitter only adds delay, whereas the network's is symmetric around the delay.
		r.Jitter = f.always.Jitter / 2
		r.Delay, r.Loss = f.top.OneWay[src][dst]+r.Jitter, ppm(f.always.Loss)
		r.Block = slices.ContainsFunc(f.cuts, func(c *cut) bool { return (*c)(src, dst) })
	})
}

// cutOf returns the links that a fault blocks; nil for a fault of another kind.
func cutOf(f *scenario.Fault, index func(names []string) []int) cut {
	from, to := index(f.From), index(f.To)
	between := func(src, dst int) bool { return slices.Contains(from, src) && slices.Contains(to, dst) }
	switch f.Kind {
	case scenario.Partition:
		side := map[int]int{}
		for g, names := range f.Groups {
			for _, i := range index(names) {
				side[i] = g
			}
		}
		return func(src, dst int) bool { return side[src] != side[dst] }
	case scenario.Cut:
		return func(src, dst int) bool { return between(src, dst) || between(dst, src) }
	case scenario.OneWay:
		return between
	case scenario.Isolate:
		alone := index(f.Nodes)
		return func(src, dst int) bool { return slices.Contains(alone, src) || slices.Contains(alone, dst) }
	}
	return nil
}
