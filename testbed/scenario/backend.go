package scenario

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/evidence"
)

// Backend is a simulated server with limited capacity and a request queue.
type Backend struct {
	// At is the node whose location the backend shares. It is also the backend's name.
	At string `yaml:"at"`
	// Capacity is a percentage of the limit.
	Capacity config.Percent `yaml:"capacity" default:"0%"`
}

// BackendNames returns the names of the backends, which are their locations.
func (s *Scenario) BackendNames() (names []string) {
	for _, b := range s.Backends {
		names = append(names, b.At)
	}
	return names
}

func (c *validator) backends() {
	s, names := c.s, c.s.BackendNames()
	c.nodes("backends", names)
	for i, b := range s.Backends {
		if b.Capacity <= 0 {
			c.Fault(fmt.Sprintf("backends[%d].capacity", i), "is missing or 0", "write a percentage of the limit, such as 45%")
		}
	}
	for i, f := range s.Faults {
		if f.Kind != LoseBackend && f.Kind != LoseWorkers {
			continue
		}
		for j, name := range f.Nodes {
			c.known(fmt.Sprintf("faults[%d].nodes[%d]", i, j), "backend", name, names)
		}
	}
	if s.Lists(evidence.FixedLimit) && !s.Budget.Adapt {
		c.Fault("budget.adapt", "is not set, so the variant fixed-limit would be the same run", "write adapt: true")
	}
	needed := s.Lists(evidence.ByCapacity) || s.Lists(evidence.Nearest)
	position := func(name VariantName) int {
		return slices.IndexFunc(s.Variants, func(v Variant) bool { return v.Name == name })
	}
	for i, k := range s.Expectations {
		needed = needed || k.Kind == CapacityKept
		if at := position(k.Than); k.Than != "" && (at < 0 || at >= position(k.Variant)) {
			c.Fault(fmt.Sprintf("claims[%d].than", i), fmt.Sprintf("%q is not run before %q", k.Than, k.Variant), "list it first in variants")
		}
	}
	if needed && len(names) == 0 {
		c.Fault("backends", "is missing, and a variant or claim is about them", "list some, such as {at: fra, capacity: 45%}")
	}
}
