package checker

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/evidence"
)

func TestEachSteeringExpectationCanFail(t *testing.T) {
	st := testScenario(t, `
variants: [{name: nearest}, {name: subak}]
backends: [{at: fra, capacity: 50%}]
faults: [{kind: lose-backend, nodes: [fra], in: during}]
claims:
  - {kind: faster, phase: calm, than: nearest, most: 60%}
  - {kind: capacity-kept, within: 1s}
  - {kind: ejected, fault: lose-backend, within: 1s}
`)
	for name, c := range map[string]struct {
		broken int
		do     func(*evidence.Run)
	}{
		"all kept":       {-1, func(*evidence.Run) {}},
		"slow":           {1, func(r *evidence.Run) { r.Load.Streams[0].Cells[0].AdmittedTime += time.Second }},
		"no comparison":  {1, func(r *evidence.Run) { r.Earlier = nil }},
		"overloaded":     {2, func(r *evidence.Run) { r.Backends[0].Arrivals[5]++ }},
		"a late request": {3, func(r *evidence.Run) { r.Backends[0].Arrivals[70]++ }},
		"never back":     {3, func(r *evidence.Run) { fill(r.Backends[0].Arrivals, 14, 20, 0) }},
	} {
		r := healthy()
		r.Bands = []evidence.Band{band("lose-backend", "lose-backend", 6, 14, fra)}
		r.Backends = []evidence.Backend{{Name: "fra", Capacity: 1600, Arrivals: slices.Repeat([]uint32{160}, bins)}}
		fill(r.Backends[0].Arrivals, 7, 14, 0)
		r.Load.Streams[0].Cells[0].AdmittedTime = time.Minute
		r.Earlier = map[evidence.Variant]map[string]time.Duration{evidence.Nearest: {"calm": 100 * time.Millisecond}}
		c.do(r)
		for i, v := range Check(&st, r) {
			if v.Kept == (i == c.broken) {
				t.Errorf("%s: %+v", name, v)
			}
		}
	}
}
