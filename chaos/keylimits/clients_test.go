package keylimits

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

const second = time.Second

func perMinute(n int64) count.Rule { return count.Rule{Limit: n, Period: time.Minute} }
func perHour(n int64) count.Rule   { return count.Rule{Limit: n, Period: time.Hour} }

func strictly(r count.Rule) count.Rule {
	r.Strict = true
	return r
}

// unconserved returns a rule under which a dead node's part is not missing, so that a test can see every unit that is lost.
func unconserved(r count.Rule) count.Rule {
	r.Unconserved = true
	return r
}

func running(n int) *World {
	w := NewWorld(1, n)
	w.startAll()
	return w
}

func (w *World) startAll() {
	for _, n := range w.Nodes {
		n.Start()
	}
	w.Run(4 * second)
}

// client sends the requests of one key and records their outcomes.
type client struct {
	w                       *World
	req                     replication.Request
	passed, refused, waited int
	slowest                 time.Duration
	times                   []time.Duration
	last                    replication.Verdict
}

func (w *World) client(r count.Rule) *client {
	return &client{w: w, req: replication.Request{ID: w.NewID(), Rule: r, Cost: 1}}
}

func (w *World) clients(n int, r count.Rule) (all []*client) {
	for range n {
		all = append(all, w.client(r))
	}
	return all
}

func (c *client) call(n *Node) {
	asked := c.w.Now
	n.Request(c.req, func(v replication.Verdict, waited bool) {
		c.last, c.slowest = v, max(c.slowest, c.w.Now-asked)
		if waited {
			c.waited++
		}
		if v.OK {
			c.passed, c.times = c.passed+1, append(c.times, c.w.Now)
		} else {
			c.refused++
		}
	})
}

// any returns a random node that a load balancer would use.
func (w *World) any() *Node {
	for {
		if n := w.Nodes[w.Rand.IntN(len(w.Nodes))]; n.Core != nil && (n.Core.Ready() || n.Core.Left()) {
			return n
		}
	}
}

// spread schedules n requests to random nodes, evenly over the given duration from now.
func (c *client) spread(n int, over time.Duration) {
	for i := range n {
		c.w.After(over*time.Duration(i)/time.Duration(n)+time.Duration(c.w.Rand.Int64N(int64(over)/int64(n)+1)), func() { c.call(c.w.any()) })
	}
}

func (c *client) want(t *testing.T, passed, refused int) {
	t.Helper()
	if c.passed != passed || c.refused != refused {
		failChecker(t, c.passed, passed, "%d passed and %d were refused under %+v, want %d and %d", c.passed, c.refused, c.req.Rule, passed, refused)
	}
}

// failChecker fails the test with a message in the format that chaos/mutants parses as a checker's
// violation.
func failChecker(t *testing.T, got, limit int, format string, args ...any) {
	t.Helper()
	t.Fatalf(`checker "limit" objects at a peak of %d ppm: %s`, 1e6*got/max(1, limit), fmt.Sprintf(format, args...))
}

// cut drops the packets between each pair of nodes for which apart returns true.
func (w *World) cut(apart func(a, b int) bool) {
	w.Delay = func(from, to *Node) time.Duration {
		if apart(from.Index, to.Index) {
			return -1
		}
		return 250 * time.Microsecond
	}
}

func (w *World) isolate(n int) { w.cut(func(a, b int) bool { return a == n || b == n }) }
