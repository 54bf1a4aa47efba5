//go:build linux && edge

package continents

import (
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// The figures in docs/internals/benchmarks.md are the output of this test.
func TestCalmDomainsAcrossContinents(t *testing.T) {
	defer rig.RaisePriority()()
	c := startCDN(t, [nodes]string{})
	t.Run("a request does not wait", c.requestDoesNotWait)
	t.Run("a page waits at most one round trip", c.pageWaitsOneRoundTrip)
	t.Run("a lone visitor gets whole pages", c.loneVisitorGetsWholePages)
	t.Run("a crawler gets the cap", c.crawlerGetsTheCap)
	t.Run("an idle node challenges", c.idleNodeChallenges)
	t.Run("a full link stays local", c.fullLinkStaysLocal)
}

func TestAFloodKeepsItsCapBesideTheLastRelease(t *testing.T) {
	released := fleet.Released(t)
	defer rig.RaisePriority()()
	c := startCDN(t, [nodes]string{1: released, 3: released})
	t.Run("an idle node challenges", c.idleNodeChallenges)
	var floods sync.WaitGroup
	for range 6 { // so that both releases own some
		floods.Go(func() {
			host := c.idle(10)
			passed := c.offer(host, []int{0, 1, 2, 3, 4}, 30, 10*time.Second, false)
			t.Logf("%s: %d passed in 10 s at 10/s", host, passed)
			if passed < 95 || passed > 130 {
				t.Errorf("%s must use its cap, and keep it", host)
			}
		})
	}
	floods.Wait()
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}

func (c *cdn) requestDoesNotWait(t *testing.T) {
	var free, idle, visited []time.Duration
	host := c.idle(100)
	for i := range 50 {
		for times, host := range map[*[]time.Duration]string{&free: unlimited, &idle: c.idle(100), &visited: host} {
			r := c.get(i%nodes, host, "/", false)
			*times = append(*times, r.took)
			if r.status != http.StatusOK {
				t.Fatalf("%s responds with %d", host, r.status)
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Logf("median: %v without a cap, %v at an idle domain, %v at one with 20 requests a second", median(free), median(idle), median(visited))
	if added := max(median(idle), median(visited)) - median(free); added > 2*time.Millisecond {
		t.Errorf("the cap adds %v", added)
	}
}

// pageTimes loads a page of four waves at 30 domains, and returns the times. If cleared is set, the
// visitor has logged in a few seconds before.
func (c *cdn) pageTimes(t *testing.T, at []int, cleared bool, next func() string) (times []time.Duration) {
	var hosts []string
	for i := range 30 {
		hosts = append(hosts, next())
		if cleared && c.get(at[i%len(at)], hosts[i], "/login", true).status != http.StatusOK {
			t.Fatalf("the login at %s failed", hosts[i])
		}
	}
	if cleared {
		time.Sleep(4 * time.Second) // the login's credit has ended by then
	}
	for i, host := range hosts {
		refused, took := c.load(at[i%len(at)], host, 10, 20, 20)
		times = append(times, took)
		if refused > 0 {
			t.Errorf("a page lost %d requests", refused)
		}
	}
	return times
}

func (c *cdn) pageWaitsOneRoundTrip(t *testing.T) {
	all := []int{0, 1, 2, 3, 4}
	free := c.pageTimes(t, all, false, func() string { return unlimited })
	t.Logf("without a cap: median %v, slowest %v", median(free), slices.Max(free))
	for _, cleared := range []bool{false, true} {
		capped := c.pageTimes(t, all, cleared, func() string { return c.idle(100) })
		t.Logf("with one, cleared %v: median %v, slowest %v", cleared, median(capped), slices.Max(capped))
		if added := slices.Max(capped) - slices.Max(free); added > roundTrip(3, 4) {
			t.Errorf("the cap adds %v", added)
		}
	}
}

// The node with the full link owns a fifth of the domains.
func (c *cdn) fullLinkStaysLocal(t *testing.T) {
	c.fill(4)
	defer c.heal()
	for _, when := range []string{"at first", "once the round trips include the queue", "for cleared visitors"} {
		began := time.Now()
		times := c.pageTimes(t, []int{0, 1, 2, 3}, when == "for cleared visitors", func() string { return c.idle(100) })
		t.Logf("%s: median %v, slowest %v", when, median(times), slices.Max(times))
		if slices.Max(times) > time.Second {
			t.Errorf("%s, a page took %v", when, slices.Max(times))
		}
		if when == "at first" {
			time.Sleep(time.Until(began.Add(21 * time.Second)))
		}
	}
}

func (c *cdn) loneVisitorGetsWholePages(t *testing.T) {
	var visitors sync.WaitGroup
	for _, page := range []struct {
		rate, resources int
		cleared         bool
	}{{5, 20, false}, {5, 90, false}, {5, 90, true}, {10, 20, false}, {10, 90, false}, {100, 90, false}, {100, 90, true}} {
		for node := range nodes {
			visitors.Go(func() {
				host := c.idle(page.rate)
				if page.cleared && c.get(node, host, "/login", true).status != http.StatusOK {
					t.Errorf("the login at %s failed", host)
				}
				refused, took := c.load(node, host, page.resources)
				t.Logf("%+v at node %d: %d refused, %v", page, node, refused, took)
				if refused > 0 {
					t.Errorf("%+v at node %d lost %d requests", page, node, refused)
				}
			})
			time.Sleep(100 * time.Millisecond)
		}
	}
	visitors.Wait()
}

func (c *cdn) crawlerGetsTheCap(t *testing.T) {
	var crawlers sync.WaitGroup
	for _, at := range [][]int{{0}, {4}, {0, 1, 2, 3, 4}} {
		crawlers.Go(func() {
			passed := c.offer(c.idle(10), at, 12, 20*time.Second, true)
			t.Logf("nodes %v: %d of 240 passed", at, passed)
			if passed < 190 || passed > 215 {
				t.Errorf("at nodes %v, the crawler must get the cap of 200", at)
			}
		})
	}
	crawlers.Wait()
}

func (c *cdn) idleNodeChallenges(t *testing.T) {
	for flooded := range nodes {
		host := c.idle(10)
		var flood sync.WaitGroup
		flood.Go(func() { c.offer(host, []int{flooded}, 200, 3*time.Second, false) })
		time.Sleep(2 * time.Second)
		for node := range nodes {
			flood.Go(func() {
				if r := c.get(node, host, "/", true); !r.challenged {
					t.Errorf("with a flood at node %d, the first navigation at node %d gets %+v", flooded, node, r)
				}
			})
		}
		flood.Wait()
	}
}
