package keylimits

import (
	"slices"
	"testing"
	"time"
)

// Node 0 proposes. Its claims reach node 1 sooner through node 2 than directly, and node 2's votes
// arrive last.
func TestRuleOutvoteConflict_AVoterThatRejoinsDuringARoundWastesNoUnit(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	last := w.Nodes[2]
	keys := slices.DeleteFunc(w.clients(20, strictMonth(100_000)), func(c *client) bool { return last.Core.OwnerOf(c.req.ID) != "n0" })
	callEach(w, keys, 0, 1)
	last.Stop(true)
	w.Run(3 * second)
	last.Disk, last.Marker = nil, nil
	slow := map[[2]int]time.Duration{{0, 1}: 2 * time.Millisecond, {2, 0}: 3 * time.Millisecond, {1, 2}: 5 * time.Millisecond}
	w.Delay = func(from, to *Node) time.Duration { return 100*time.Microsecond + slow[[2]int{from.Index, to.Index}] }
	last.Start()
	for i := range 4000 {
		keys[i%len(keys)].call(w.Nodes[0])
		w.Run(500 * time.Microsecond)
	}
	w.Run(3 * second)
	for _, c := range keys {
		if used := c.used(w.Nodes[0]); used != c.passed {
			failChecker(t, used, c.passed, "the key has used %d after %d requests", used, c.passed)
		}
	}
}
