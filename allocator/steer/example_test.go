package steer_test

import (
	"fmt"

	"github.com/subak-io/subak/allocator/steer"
)

// The first source has more traffic than its nearest backend can serve quickly.
func ExampleNode_Step() {
	var node steer.Node
	view := steer.View{
		Backends: []steer.Backend{{Capacity: 1000}, {Capacity: 1000}},
		Sources: []steer.Source{
			{Rate: 1100, Load: []float64{0, 0}, Delay: []float64{0.005, 0.080}},
			{Rate: 200, Load: []float64{0, 200}, Delay: []float64{0.080, 0.005}},
		},
	}
	for range 3 {
		plan := node.Step(view)
		refused := plan.Route(1100, view.Sources[0].Load)
		fmt.Printf("%s: %.0f, refused %.0f\n", plan.Method, view.Sources[0].Load, refused)
	}
	// Output:
	// market: [770 330], refused 0
	// price: [773 327], refused 0
	// price: [773 327], refused 0
}
