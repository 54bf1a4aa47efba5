//go:build slow

package nodes

import (
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/admin/doctor"
)

// These tests follow the weights that subak doctor proposes, on three nodes with a budget of 400/s.

type weightedCluster struct {
	*virtual
	file string
}

func withWeightedCluster(t *testing.T, test func(*testing.T, *weightedCluster)) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var p Plan
		p.Nodes, p.Disks = 3, true
		v := newVirtual(t, &p, root, slog.DiscardHandler)
		defer v.close()
		c := &weightedCluster{v, v.useInitFiles(initJobNamed("limit"), false)}
		for machine := range p.Nodes {
			v.Start(machine, c.file+bootstrapLine)
		}
		time.Sleep(15 * time.Second)
		test(t, c)
	})
}

// send offers each node a rate of one class for 10 s, and returns the percentage that was served.
func (c *weightedCluster) send(class string, perSecond ...int) int {
	var sent, served atomic.Int64
	var all sync.WaitGroup
	for machine, rate := range perSecond {
		for i := range 10 * rate {
			all.Go(func() {
				time.Sleep(time.Duration(i) * time.Second / time.Duration(rate))
				r, _ := http.NewRequest(http.MethodGet, fmt.Sprintf("http://%s/%s/%d", c.Listener(machine), class, i), nil)
				r.Header.Set("X-Class", class)
				sent.Add(1)
				if res, err := c.Transport().RoundTrip(r); err == nil {
					if res.StatusCode == http.StatusOK {
						served.Add(1)
					}
					res.Body.Close()
				}
			})
		}
	}
	all.Wait()
	return int(100 * served.Load() / sent.Load())
}

// advice returns the fix that doctor prints while the classes get these rates, or "".
func (c *weightedCluster) advice(paid, free []int) (fix string) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { c.send("paid", paid...) })
	all.Go(func() { c.send("free", free...) })
	time.Sleep(8 * time.Second)
	status := c.processes[0].node.Status()
	for _, check := range doctor.Weights(&status) {
		fix += check.Fix
	}
	return fix
}

func (c *weightedCluster) follow(fix string) {
	for _, weight := range regexp.MustCompile(`\b([abc]) (\d+)`).FindAllStringSubmatch(fix, -1) {
		c.file = strings.Replace(c.file, "{name: "+weight[1]+"}", fmt.Sprintf("{name: %s, weight: %s}", weight[1], weight[2]), 1)
	}
	for machine := range c.plan.Nodes {
		c.Reload(machine, c.file)
	}
	time.Sleep(15 * time.Second)
}

func TestAFloodDoesNotShapeTheProposedWeights(t *testing.T) {
	withWeightedCluster(t, func(t *testing.T, c *weightedCluster) {
		fix := c.advice([]int{40, 40, 40}, []int{0, 0, 1500})
		c.follow(fix)
		c.Kill(history.One(2))
		time.Sleep(10 * time.Second)
		if got := c.send("paid", 60, 60); got < 99 {
			t.Errorf("after %q and the flooded node's crash, its clients and the others get %d %%", fix, got)
		}
	})
}

func TestTheProposedWeightsKeepABusyNodeServingAndEndTheWarning(t *testing.T) {
	withWeightedCluster(t, func(t *testing.T, c *weightedCluster) {
		paid, flood := []int{220, 20, 20}, []int{0, 0, 1500}
		fix := c.advice(paid, flood)
		c.follow(fix)
		if again := c.advice(paid, flood); fix == "" || again != "" {
			t.Fatalf("got %q, and after that %q", fix, again)
		}
		c.Kill(history.One(1) | history.One(2))
		time.Sleep(10 * time.Second)
		if got := c.send("paid", paid[0]); got < 99 {
			t.Errorf("after %q, the busy node alone serves %d %%", fix, got)
		}
	})
}
