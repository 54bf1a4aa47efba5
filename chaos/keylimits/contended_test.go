package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

const betweenContinents = 160 * time.Millisecond // a round trip

func onFiveContinents() *World {
	w := NewWorld(1, 5)
	w.Slots, w.Delay = 64, func(_, _ *Node) time.Duration { return betweenContinents / 2 }
	w.startAll()
	return w
}

func hundredASecond() map[string]count.Rule {
	return map[string]count.Rule{
		"window":  {Limit: 100, Period: second},
		"sliding": {Kind: count.Sliding, Limit: 100, Period: second},
		"bucket":  {Kind: count.Bucket, Limit: 100, Burst: 100, Period: second},
	}
}

func TestAFloodedKeyIsServedEvenlyWithinOneRoundTrip(t *testing.T) {
	t.Parallel()
	for name, rule := range hundredASecond() {
		for _, rate := range []int{40, 200, 1000} {
			if rate == 1000 && rule.Kind == count.Bucket {
				continue // requests then share packets, and those at the owner get the tokens in between
			}
			t.Run(fmt.Sprintf("%s, %d requests a second at each node", name, rate), func(t *testing.T) {
				w := onFiveContinents()
				key := w.clientOf(w.Nodes[0], rule)
				flood := func(from time.Duration, seconds int) (clients []*client) {
					for _, n := range w.Nodes {
						c := &client{w: w, req: key.req}
						clients = append(clients, c)
						for range rate * seconds {
							w.After(from+time.Duration(w.Rand.Int64N(int64(seconds)*int64(second))), func() { c.call(n) })
						}
					}
					return clients
				}
				flood(0, 4)
				clients := flood(4*second, 6)
				w.Run(11 * second)
				var passed []int
				var total int
				var slowest time.Duration
				for _, c := range clients {
					passed = append(passed, c.passed)
					total += c.passed
					slowest = max(slowest, c.slowest)
				}
				t.Logf("%v passed, and the slowest took %v", passed, slowest)
				if slices.Max(passed) > total*27/100 || total < 530 || total > 700 || slowest > betweenContinents*5/4 {
					t.Error("want about 120 at each node, within a round trip")
				}
			})
		}
	}
}

func TestAFloodThatAwaitsEachResponseKeepsItsLeases(t *testing.T) {
	t.Parallel()
	// A round trip for each request would admit 1,500. A sliding window counts leased tokens for longer.
	for name, want := range map[string]int{"window": 2500, "sliding": 1800, "bucket": 2950} {
		w := onFiveContinents()
		c := w.clientOf(w.Nodes[0], hundredASecond()[name])
		var next func()
		next = func() {
			w.Nodes[1].Request(c.req, func(v replication.Verdict, _ bool) {
				if v.OK {
					c.passed++
				}
				w.After(5*time.Millisecond, next)
			})
		}
		for range 8 {
			next()
		}
		w.Run(30 * second)
		if c.passed < want {
			t.Errorf("%s: %d passed, want %d", name, c.passed, want)
		}
	}
}
