//go:build slow

package replication_test

import (
	"strings"
	"testing"
)

func TestExplorerFindsATimeoutThatLosesMonthlyCounts(t *testing.T) {
	t.Parallel()
	w := lostDisks()
	w.networks, w.events = []network{paused(2), paused(0)}, []event{requestsAtAll(), losesDisk(1), minutesPass()}
	if r := w.explore(4); r.failure != "" || r.refusing == 0 {
		t.Fatalf("with the present rules: %+v", r)
	}
	w.timerGivesUp = true
	r := w.explore(4)
	t.Log(r.failure)
	if !strings.HasPrefix(r.failure, "2 requests passed under a limit of 1") {
		t.Errorf("got %+v", r)
	}
}

func TestExploreVoting(t *testing.T) {
	t.Parallel()
	for _, w := range worlds() {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			depth := w.depth
			if *deep {
				depth = w.deep
			}
			r := w.explore(depth)
			t.Logf("%d sequences of up to %d steps reach %d states (all that exist: %v); the key is spent in %d, and there is no quorum in %d",
				r.sequences, depth, r.states, r.exhausted, r.spent, r.refusing)
			if r.failure != "" {
				t.Fatal(r.failure)
			}
			if r.spent == 0 {
				t.Error("the key never used its limit")
			}
		})
	}
}
