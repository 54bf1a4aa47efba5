//go:build recovery

package recovery

import (
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestOneAMinutePassesOneAtOnceAndOneEachMinute(t *testing.T) { beginNow(t, oneAMinute) }

func oneAMinute(t *testing.T) {
	const budget = "\nbudgets: [{name: origin, limit: 1/min}]" + fleet.ListenerConfig
	const listed = "nodes: [{name: a}, {name: b}, {name: c}]"
	// The clusters run concurrently, because the test mostly waits.
	type trial struct {
		name   string
		asked  []*fleet.Node
		passed []time.Duration
	}
	var trials []*trial
	for _, c := range []struct {
		name, nodes string
		from        int
	}{{"in turn", listed, 0}, {"at the last node", listed, 2}, {"with nodes: auto", "nodes: auto\nmembership: {founder: a}", 1}} {
		f := fleet.New(t, c.nodes+budget)
		nodes := f.Start(firstWithDisk(), "a", "b", "c")
		f.AwaitShared(nodes...)
		trials = append(trials, &trial{name: c.name, asked: nodes[c.from:]})
	}
	for i, start := 0, time.Now(); time.Since(start) < 140*time.Second; i++ {
		for _, x := range trials {
			if x.asked[i%len(x.asked)].Check(nil) == http.StatusOK {
				x.passed = append(x.passed, time.Since(start).Round(100*time.Millisecond))
			}
		}
		time.Sleep(500 * time.Millisecond)
	}
	for _, x := range trials {
		t.Logf("%s: %v", x.name, x.passed)
		// A node accumulates tokens before the first request, so a later request may pass early, by
		// up to a third of that idle time.
		ok := len(x.passed) == 3 && x.passed[0] < 5*time.Second
		for i := 1; ok && i < len(x.passed); i++ {
			gap := x.passed[i] - x.passed[i-1]
			ok = gap > 40*time.Second && gap < 70*time.Second
		}
		if !ok {
			t.Errorf("%s: want one at once and one each minute", x.name)
		}
	}
}
