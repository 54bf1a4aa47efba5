//go:build slow

package gate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

func TestALoneVisitorGetsWholePagesAtTheRateOfTheCap(t *testing.T) {
	for _, c := range []struct {
		rate                  int64
		requests, connections int
		cleared               bool
	}{
		{5, 20, 6, false}, {5, 90, 90, false}, {5, 40, 40, true}, {10, 20, 20, false}, {100, 120, 120, false},
	} {
		withDistantEdge(t, c.rate, gate.Config{}, func(t *testing.T, e *distantEdge) {
			for i, g := range e.gates {
				began := time.Now()
				wantServed(t, fmt.Sprintf("%+v at node %d", c, i), e.load(g, c.requests, c.connections, c.cleared), c.requests)
				atCap := time.Duration(c.requests) * time.Second / time.Duration(c.rate)
				if took := time.Since(began); took < atCap-time.Second || took > atCap*5/4+time.Second/2 {
					t.Errorf("%+v at node %d: the page took %v, and the cap allows it in %v", c, i, took, atCap)
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
}
