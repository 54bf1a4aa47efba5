//go:build linux && edge

package continents

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

func (c *cdn) cpuTime(t *testing.T) (sum time.Duration) {
	for _, p := range c.nodes {
		usage, err := p.Usage()
		must(t, err)
		sum += time.Duration(usage.CPU)
	}
	return sum
}

// costOfARequest returns the nodes' CPU time for each request to calm domains.
func (c *cdn) costOfARequest(t *testing.T) time.Duration {
	const workers, each = 8, 1500
	before := c.cpuTime(t)
	var all sync.WaitGroup
	for worker := range workers {
		all.Go(func() {
			for i := range each {
				if r := c.get(worker%len(c.clients), domain(100, (i*workers+worker)%c.perRate), "/", false); r.status != http.StatusOK {
					t.Errorf("a calm domain responds with %d", r.status)
					return
				}
			}
		})
	}
	all.Wait()
	return (c.cpuTime(t) - before) / (workers * each)
}

func TestAConservedCapCostsNoMoreThanInTheLastRelease(t *testing.T) {
	released := nearNodes(4)
	for i := range released.binaries {
		released.binaries[i] = fleet.Released(t)
	}
	before, now := start(t, released), start(t, nearNodes(4))
	var was, is []time.Duration
	for range 7 {
		was, is = append(was, before.costOfARequest(t)), append(is, now.costOfARequest(t))
	}
	t.Logf("a request takes %v of the nodes' CPU time, and took %v in the last release: %v and %v", median(is), median(was), is, was)
	if median(is) > median(was)*5/4 {
		t.Error("that is over a quarter more")
	}
}
