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

// A restarted node sends its counts to its peers while it serves, and packets overtake each other.
func TestRuleOutvoteConflict_AnOwnersTransferDoesNotRepeatItsOwnProposal(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		w := NewWorld(seed, 3)
		w.Slots = 64
		w.Delay = func(_, _ *Node) time.Duration {
			return []time.Duration{300 * time.Microsecond, 3 * time.Millisecond}[w.Rand.IntN(2)]
		}
		w.startAll()
		keys := w.clients(12, strictly(perHour(1000)))
		w.Nodes[2].Kill()
		w.Run(2 * second)
		w.Nodes[2].Start()
		w.Run(second + second/4)
		const each = 80
		for i := range each * len(keys) {
			keys[i%len(keys)].call(w.Nodes[2])
			w.Run(500 * time.Microsecond)
		}
		w.Run(second)
		for _, c := range keys {
			c.want(t, each, 0)
			if used := c.used(w.Nodes[0]); used != each {
				failChecker(t, used, each, "seed %d: %d requests were counted %d times", seed, each, used)
			}
		}
	}
}
