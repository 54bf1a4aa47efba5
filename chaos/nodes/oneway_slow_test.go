//go:build slow

package nodes

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// offer sends each of some domains twice its cap at one machine, and returns the percentage of the caps that passes.
func (e edgeCluster) offer(machine, domains int, length time.Duration) int {
	const perSecond = 20
	var passed atomic.Int64
	var all sync.WaitGroup
	end := time.Now().Add(length) // the pages that are still queued then use later tokens
	for range perSecond * int(length.Seconds()) {
		for domain := range domains {
			all.Go(func() {
				if status, _ := e.get(e.t.Context(), machine, domain, navigation()); status == http.StatusOK && time.Now().Before(end) {
					passed.Add(1)
				}
			})
		}
		time.Sleep(time.Second / perSecond)
	}
	all.Wait()
	return int(passed.Load()) * 10 / domains / int(length.Seconds())
}

// The minority still hears the majority, and therefore also its demotions.
func TestAMinorityThatNobodyHearsServesItsPartOfEachCap(t *testing.T) {
	for _, c := range []struct{ nodes, minority int }{{3, 1}, {5, 2}, {7, 3}} {
		t.Run(fmt.Sprint(c.minority, " of ", c.nodes), func(t *testing.T) {
			withEdge(t, c.nodes, 60*time.Millisecond, func(t *testing.T, e edgeCluster) {
				for from := range c.minority {
					for to := c.minority; to < c.nodes; to++ {
						e.Cut(from, to, true)
					}
				}
				e.offer(0, 8, 20*time.Second) // until the sides have found each other's state
				want := 100 * c.minority / c.nodes
				if got := e.offer(0, 8, 30*time.Second); got < want-3 || got > want+3 {
					t.Errorf("it serves %d %% of the caps, want %d", got, want)
				}
			})
		})
	}
}
