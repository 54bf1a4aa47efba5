//go:build slow

package gate_test

import (
	"fmt"
	"sync"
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

func TestDownloadsAtAllNodesArriveWhole(t *testing.T) {
	for _, c := range []struct {
		rate     int64
		requests int
		cleared  bool
	}{
		{2, 150, false}, {10, 800, false}, {100, 4000, false}, {5, 400, true}, {10, 400, true}, {20, 800, true},
	} {
		withDistantEdge(t, c.rate, gate.Config{}, func(t *testing.T, e *distantEdge) {
			var downloads sync.WaitGroup
			for i, g := range e.gates {
				downloads.Go(func() {
					wantServed(t, fmt.Sprintf("%+v at node %d", c, i), e.load(g, c.requests, 2, c.cleared), c.requests)
				})
			}
			downloads.Wait()
		}, visitorLimit())
	}
}

// The requests wait for their network's limit, and for the class that they would have without a clearance.
func TestAClearedFloodBeyondItsNetworksAmountDoesNotQueueForLong(t *testing.T) {
	withDistantEdge(t, 20, gate.Config{}, func(t *testing.T, e *distantEdge) {
		began := time.Now()
		e.load(e.gates[0], 1000, 500, true)
		if time.Since(began) > 10*time.Second {
			t.Errorf("the last request was decided after %v", time.Since(began))
		}
	}, visitorLimit())
}
