package keylimits

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

var monthNodes = flag.Int("nodes", 3, "the size of the cluster in the month of deploys")

// shards returns the mean and the highest number of counter shards that the keys have at their owners.
func (w *World) shards(keys []*client) (mean float64, most int) {
	of := map[uint64]int{}
	for _, n := range w.Nodes {
		for slot := range w.Slots {
			for _, s := range n.Export(slot) {
				if n.Core.OwnerOf(s.ID) == n.Name {
					of[s.ID]++
				}
			}
		}
	}
	for _, c := range keys {
		mean, most = mean+float64(of[c.req.ID])/float64(len(keys)), max(most, of[c.req.ID])
	}
	return mean, most
}

// expectCounts checks that each key's count equals the number of its admitted requests.
func expectCounts(t *testing.T, w *World, keys []*client) {
	t.Helper()
	w.Run(3 * second)
	for _, c := range keys {
		c.call(w.Nodes[0])
		w.Run(5 * time.Millisecond)
		if used := int(c.req.Rule.Limit - c.last.Remaining); used != c.passed {
			failChecker(t, used, c.passed, "a key that sent %d requests shows %d", c.passed, used)
		}
	}
}

func TestRulePassRight_DeploysAddNoShardToAQuietKeyAndFewToABusyKey(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	near := w.Delay
	w.Delay = func(from, to *Node) time.Duration {
		return near(from, to) + time.Duration(w.Rand.IntN(2000))*time.Microsecond
	}
	quiet := w.clients(30, perMonth(400))
	// With estimated costs no tokens are lent, so each request reaches the key's owner.
	busy := w.clients(6, count.Rule{Limit: 1_000_000, Period: month, Estimated: true})
	for i := range 12 {
		for _, step := range []func(){func() { w.Nodes[i%3].Stop(i%2 == 0) }, w.Nodes[i%3].Start} {
			for _, c := range busy {
				for _, n := range w.Nodes {
					for ms := 0; ms < 120 && n != w.Nodes[i%3]; ms += 2 {
						w.After(time.Duration(ms)*time.Millisecond, func() { c.call(n) })
					}
				}
			}
			step()
			w.Run(2 * second)
			for _, c := range quiet {
				c.spread(1, second/2)
			}
			w.Run(second)
		}
	}
	w.Delay = near
	if _, most := w.shards(quiet); most != 1 {
		failChecker(t, most, 1, "a quiet key has %d shards", most)
	}
	// A busy key may have a few counter shards, because a request can arrive at a node just after
	// that node has handed over its right to increment the existing shard.
	if _, most := w.shards(busy); most > 4 {
		failChecker(t, most, 4, "a busy key has %d shards", most)
	}
	expectCounts(t, w, slices.Concat(quiet, busy))
}

func TestRulePassRight_TheFormerOwnerOpensAShardOfItsOwnInAPartition(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	owner := w.Nodes[0]
	c := w.clientOf(owner, perMonth(300))
	owner.Stop(false)
	w.Run(2 * second)
	c.expect(t, 10, 10, w.Nodes[1])
	w.start(owner)
	near := w.Delay
	w.isolate(0)
	w.Run(3 * second)
	c.expect(t, 40, 40, w.Nodes[:2]...)
	w.Delay = near
	w.Run(4 * second)
	c.expect(t, 300, 250, w.Nodes...)
}

func TestADiskThatReturnsAfterManyDeploysCountsNothingTwice(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	keys := w.clients(30, perMonth(400))
	for i := range 9 {
		restartUnderLoad(w, w.Nodes[i%3], keys, 5)
	}
	away := w.Nodes[2]
	away.Stop(true)
	w.Run(2 * second)
	w.SetMembers(w.Nodes[:2])
	w.Run(70 * second)
	for _, c := range keys {
		c.spread(1, second)
	}
	w.Run(2 * second)
	w.SetMembers(w.Nodes)
	w.start(away)
	expectCounts(t, w, keys)
}

func TestRuleOwnShard_ACopyOfADiskBringsNoRight(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 2)
	w.Slots = 32
	original, restored := w.Nodes[0], w.Nodes[1]
	for _, n := range w.Nodes {
		n.SetMembers([]string{n.Name})
	}
	w.start(original)
	c := w.client(perMonth(100))
	c.expect(t, 20, 20, original)
	original.Save()
	restored.Disk = original.Disk
	w.start(restored)
	w.Run(2 * time.Minute)
	c.expect(t, 30, 30, original, restored)
	w.SetMembers(w.Nodes)
	w.Run(4 * second)
	c.expect(t, 100, 50, w.Nodes...)
}

func TestANodeThatCrashesAgainAndAgainLeavesABoundedNumberOfShards(t *testing.T) {
	t.Parallel()
	for wait, want := range map[time.Duration]int{0: 32, time.Minute: 4} {
		w := smallWorld(1)
		keys := w.clients(1, perMonth(400))
		for range 40 {
			w.Run(wait)
			keys[0].call(w.Nodes[0])
			w.kill(w.Nodes[0])
			w.start(w.Nodes[0])
		}
		if _, most := w.shards(keys); most != want {
			t.Errorf("a key that calls %v after each start has %d shards, want %d", wait, most, want)
		}
		expectCounts(t, w, keys)
	}
}

// The results are in docs/internals/benchmarks.md. Each day of the month is simulated as one
// deploy followed by 70 s, because nothing changes in an idle cluster after 70 s.
func TestAMonthOfDeploysLeavesAKeyFewShards(t *testing.T) {
	t.Parallel()
	days := 30
	if !tier.Full() {
		days = 6
	}
	for _, crashEvery := range []int{days + 1, 5} {
		t.Run(fmt.Sprintf("%d crashes", days/crashEvery), func(t *testing.T) { monthOfDeploys(t, *monthNodes, days, crashEvery) })
	}
}

func monthOfDeploys(t *testing.T, nodes, days, crashEvery int) {
	w := NewWorld(1, nodes)
	w.Slots = 64
	w.startAll()
	daily, active, strict := w.clients(200, perMonth(1e6)), w.clients(60, perMonth(1e6)), w.clients(5, strictly(perMonth(1e6)))
	during := func(step func()) {
		step()
		for _, c := range slices.Concat(active, strict) {
			c.spread(2, 2*second)
		}
		w.Run(2*second + 100*time.Millisecond)
	}
	for day := 1; day <= days; day++ {
		for _, n := range w.Nodes {
			during(func() { n.Stop(true) })
			during(n.Start)
		}
		n := w.Nodes[w.Rand.IntN(nodes)]
		if day%crashEvery == 0 {
			w.Run(second)
			during(n.Kill)
			during(n.Start)
		}
		w.Run(70 * second)
		for _, c := range daily {
			c.spread(1, second)
		}
		w.Run(2 * second)
	}
	row := fmt.Sprintf("%d | %d", days/crashEvery, nodes)
	for i, keys := range [][]*client{daily, active, strict} {
		name := []string{"daily", "active", "strict"}[i]
		mean, most := w.shards(keys)
		row += fmt.Sprintf(" | %.2f, %d", mean, most)
		if bound := 2 + 2*(days/crashEvery); most > bound || most >= wire.MaxVoteShards {
			t.Errorf("one of the %s keys has %d shards, want %d at most", name, most, bound)
		}
	}
	t.Attr("row", row)
	expectCounts(t, w, daily)
}
