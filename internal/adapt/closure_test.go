package adapt

import (
	"testing"
	"time"
)

func TestAPauseBeginsAndEndsWithinTicks(t *testing.T) {
	refusal := Signals{RetryAfter: 5 * time.Second}
	c := newFleet(3)
	c.senders = 2
	for window := range 3 { // each pause is longer than the traffic before it
		c.accepting(100, refusal).run(3 * time.Second)
		for node, s := range c.accepting(0, refusal).run(3 * testTick) {
			if s.Reason != Paused {
				t.Fatalf("window %d, node %d: got %+v, want a pause", window, node, s)
			}
		}
		wantFactor(t, "after the pause", c.accepting(100, refusal).run(5 * time.Second)[2], 12, 100)
	}
}

func TestTheRefusalsOfSomeRequestsPauseNoOthers(t *testing.T) {
	for name, test := range map[string]struct{ refusedRoutes, servedAt, status int }{
		"one route":              {1, 0, 429},
		"two routes":             {2, 0, 429},
		"all routes at one node": {1, 1, 429},
		"one overloaded route":   {1, 0, 503},
	} {
		c := newFleet(2)
		c.respond = func(nth int) Outcome {
			scope := (&Request{Path: []string{"/search", "/export"}[nth%test.refusedRoutes]}).Scope()
			return Outcome{Verdict: Throttled, OverQuota: test.status == 429, Scope: scope, Signals: Signals{RetryAfter: time.Minute}}
		}
		c.demand = 0
		for range 30 {
			o := c.followers[test.servedAt].observer
			o.End(Outcome{Began: o.Begin(), Verdict: Served, Scope: (&Request{Path: "/items"}).Scope()})
			if s := c.run(5 * testTick)[0]; s.Reason == Paused {
				t.Errorf("%s: paused after %v", name, time.Duration(c.now))
				break
			}
			c.demand = 20 * percent
		}
	}
}
