package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

func TestAClientThatSendsOneRequestAtATimeIsToldTheExactRemainder(t *testing.T) {
	t.Parallel()
	rules := []count.Rule{perHour(1000), perHour(1_000_000), perMinute(10_000), {Kind: count.Sliding, Limit: 1000, Period: time.Hour}}
	for _, rule := range rules {
		for _, gap := range []time.Duration{time.Millisecond, 35 * time.Millisecond, 100 * time.Millisecond} {
			w := running(3)
			c := w.client(rule)
			for i := range 300 {
				c.call(w.Nodes[i%3])
				w.Run(gap)
				if !c.last.OK || c.last.Remaining != rule.Limit-int64(i)-1 {
					t.Fatalf("%+v, a request every %v: request %d gets %+v", rule, gap, i+1, c.last)
				}
			}
		}
	}
}

func TestAKeyBorrowsWhileItsRequestsOverlapAndIsExactAgainAfterwards(t *testing.T) {
	t.Parallel()
	w := running(3)
	c := w.client(perHour(100_000))
	for range 1000 {
		for i := range 6 {
			c.call(w.Nodes[i%3])
		}
		w.Run(5 * time.Millisecond)
	}
	if c.passed != 6000 || c.waited > 120 {
		t.Errorf("%d requests passed, and %d of them waited for the owner", c.passed, c.waited)
	}
	for i := range 300 {
		c.call(w.Nodes[i%3])
		w.Run(35 * time.Millisecond)
		if i >= 150 && c.last.Remaining != int64(100_000-c.passed) {
			t.Fatalf("after %d requests, the response says that %d are left", c.passed, c.last.Remaining)
		}
	}
}
