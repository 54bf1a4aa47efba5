package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func eachKind(amount int64) map[string]count.Rule {
	return map[string]count.Rule{
		"a minute":         perMinute(amount),
		"an hour":          perHour(amount),
		"a month":          {Limit: amount, Period: month, WindowLeft: 96 * time.Hour},
		"a sliding window": {Kind: count.Sliding, Limit: amount, Period: time.Minute},
		"a bucket":         {Kind: count.Bucket, Limit: amount, Burst: amount, Period: month},
	}
}

func wantAtMost(t *testing.T, keys []*client, most int) {
	t.Helper()
	for _, c := range keys {
		if c.passed > most {
			failChecker(t, c.passed, most, "%d passed under %+v, want at most %d", c.passed, c.req.Rule, most)
		}
	}
}

// usedThenCut returns keys that have used some of 30 before the last of three nodes was cut off.
func usedThenCut(rule count.Rule, used int) (*World, []*client) {
	w := smallWorld(3)
	keys := w.clients(20, rule)
	callEach(w, keys, 0, used)
	w.isolate(2)
	w.Run(noticedAfter)
	return w, keys
}

func TestRuleSideGetsItsPart_BothSidesServeAndTogetherAdmitTheAmount(t *testing.T) {
	t.Parallel()
	for name, rule := range eachKind(30) {
		for _, nodes := range []int{3, 4} {
			w := smallWorld(nodes)
			w.cut(inHalves)
			w.Run(70 * second) // after which a window of a minute lacks no count
			keys, first := w.clients(10, rule), 0
			callEach(w, keys, 0, 40)
			for _, c := range keys {
				first += c.passed
			}
			callEach(w, keys, 2, 40)
			wantAtMost(t, keys, 30)
			both := 0
			for _, c := range keys {
				both += c.passed
			}
			if first < 10*7 || both-first < 10*5 || rule.Period == time.Minute && both != 10*30 {
				t.Errorf("%s, %d nodes: the sides admitted %d and %d for ten keys", name, nodes, first, both-first)
			}
		}
	}
}

func TestTheSidesTogetherHaveTheSlotsOnce(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	w.isolate(2)
	w.Run(noticedAfter)
	slots := w.slotPart(4, time.Minute)
	var held [3]int
	for range 4 {
		for _, n := range []int{0, 2} {
			w.Nodes[n].Submit(commandOn(wire.Take, slots, 0), func(r *wire.Result) {
				if r != nil && r.OK {
					held[n]++
				}
			})
		}
	}
	w.Run(second)
	if held != [3]int{3, 0, 1} {
		t.Errorf("the nodes hold %v of four slots", held)
	}
}

func TestANodeWithNoPartOfASmallAmountCannotCount(t *testing.T) {
	t.Parallel()
	w, keys := usedThenCut(perHour(2), 0)
	callEach(w, keys, 2, 1)
	for _, c := range keys {
		if c.last.OK || c.last.Cause != wire.Unreachable {
			t.Fatalf("got %+v", c.last)
		}
	}
}

func TestWithoutConservationEachSideHasAllThatIsLeft(t *testing.T) {
	t.Parallel()
	for _, rule := range eachKind(30) {
		w, keys := usedThenCut(unconserved(rule), 0)
		callEach(w, keys, 0, 40)
		callEach(w, keys, 2, 40)
		exactly(t, keys, 60)
	}
}

func TestRuleMissingCountIsHalf_ASideWithoutTheCountStaysWithinWhatIsLeft(t *testing.T) {
	t.Parallel()
	for _, rule := range eachKind(30) {
		w, keys := usedThenCut(rule, 14)
		callEach(w, keys, 0, 30)
		callEach(w, keys, 2, 30)
		wantAtMost(t, keys, 30)
	}
}

func TestRuleMissingCountIsHalf_ANodeThatRestartsWithoutItsCountsKnowsThat(t *testing.T) {
	t.Parallel()
	w := smallWorld(5)
	keys := w.clients(60, perHour(30))
	callEach(w, keys, 0, 14)
	w.isolate(0)
	w.Nodes[1].Kill()
	w.Nodes[1].PartRecord = replication.PartRecord{}
	w.Nodes[1].Start()
	w.Run(noticedAfter)
	callEach(w, keys, 0, 30)
	callEach(w, keys, 1, 30)
	wantAtMost(t, keys, 30)
}

func TestRuleHalfIsAnnounced_ASpentKeyStaysSpentOnEverySide(t *testing.T) {
	t.Parallel()
	for _, rule := range eachKind(30) {
		for _, used := range []int{15, 24, 30} {
			w, keys := usedThenCut(rule, used)
			callEach(w, keys, 0, 30)
			callEach(w, keys, 2, 30)
			wantAtMost(t, keys, 30)
		}
	}
}

func TestRuleHalfIsAnnounced_ASpentKeyStaysSpentWhereItsClosureDidNotFit(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	w.Nodes[2].Core.Tune(replication.Tuning{MaxShards: 100, Wait: w.Tuning.Wait})
	keys := w.clients(80, perMinute(6))
	for _, c := range keys {
		c.burst(6, w.Nodes[0])
	}
	w.Run(second)
	w.isolate(2)
	w.Run(noticedAfter)
	callEach(w, keys, 2, 2)
	wantAtMost(t, keys, 6)
}

func TestRulePartFollowsCounts_AFloodGetsNothingFromAHealedCut(t *testing.T) {
	t.Parallel()
	w := apart(3)
	healthy := w.Delay
	w.isolate(2)
	w.Run(noticedAfter)
	keys := w.clients(20, perHour(30))
	callEach(w, keys, 0, 30)
	callEach(w, keys, 2, 30)
	w.Delay = healthy
	for range 200 {
		for _, c := range keys {
			c.burst(1, w.Nodes...)
		}
		w.Run(10 * ms)
	}
	w.Run(second)
	wantAtMost(t, keys, 30)
}

func TestRuleWriteOff_TheLeaseOfACutOffNodeIsNotGrantedOnBothSides(t *testing.T) {
	t.Parallel()
	w, keys := borrowers()
	w.Run(tick)
	w.isolate(1)
	w.Run(noticedAfter)
	for _, c := range keys {
		c.burst(lent, w.Nodes[0], w.Nodes[1])
	}
	w.Run(second)
	wantAtMost(t, keys, lent)
}

func TestRuleWriteOff_ASideDividesOnlyWhatWasNotLeased(t *testing.T) {
	t.Parallel()
	w, keys := borrowers()
	w.isolate(1)
	w.Run(noticedAfter)
	for _, c := range keys {
		before := c.passed
		c.burst(lent, w.Nodes[0])
		if got, withLease := c.passed-before, 2*(lent-before)/3; got == 0 || got >= withLease {
			failChecker(t, got, withLease-1, "the majority admits %d, want fewer than %d, its part of all that was unspent", got, withLease)
		}
	}
}

// Each side may admit all that is left until it has noticed the cut.
func TestAFloodThroughTheMomentOfACutGetsWhatWasLeftAtMostOnEachSide(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	keys := w.clients(20, perHour(30))
	callEach(w, keys, 0, 10)
	w.isolate(2)
	for range 100 {
		for _, c := range keys {
			c.burst(1, w.Nodes...)
		}
		w.Run(50 * ms)
	}
	most := 0
	for _, c := range keys {
		most = max(most, c.passed)
	}
	t.Logf("a key that had used 10 of 30 got up to %d", most)
	wantAtMost(t, keys, 2*30)
}

func TestARollingDeployRefusesNoRequestOfAKeyNearItsAmount(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3} {
		for _, far := range []bool{false, true} {
			w := NewWorld(1, nodes)
			w.Slots = 32
			if far {
				w.Delay = func(_, _ *Node) time.Duration { return roundTrip / 2 }
			}
			for _, n := range w.Nodes {
				n.SaveDelay = 5 * ms
			}
			w.startAll()
			// Half of the keys send all their requests at one moment of the deploy.
			keys := w.clients(120, perMinute(100))
			for i, c := range keys {
				if i%2 == 0 {
					c.spread(90, 20*second)
				} else {
					w.After(time.Duration(i)*120*ms, func() { c.burst(90, w.staying()) })
				}
			}
			for _, n := range w.Nodes {
				w.Run(second)
				w.stop(n)
				n.Start()
				w.Run(2 * second)
			}
			w.Run(20 * second)
			for _, c := range keys {
				if c.refused > 0 {
					t.Fatalf("%d nodes, far: %t: %d were refused after %d of 100: %+v", nodes, far, c.refused, c.passed, c.last)
				}
			}
		}
	}
}

// staying returns a node that serves, and is not stopping.
func (w *World) staying() *Node {
	for {
		if n := w.any(); n.Core.Ready() {
			return n
		}
	}
}

func TestRuleEvictedIsAssumed_InventedKeysLockNobodyOutAndFreeNoKey(t *testing.T) {
	t.Parallel()
	const tableSize = 400
	for _, rule := range eachKind(100) {
		w := NewWorld(1, 1)
		w.Slots, w.Tuning.MaxShards = 8, tableSize
		w.startAll()
		spent, known := w.clients(5, rule), w.clients(5, rule)
		callEach(w, spent, 0, 100)
		callEach(w, known, 0, 3)
		for range 10 * tableSize {
			w.client(rule).burst(4, w.Nodes[0])
		}
		fresh := w.clients(5, rule)
		callEach(w, append(append(fresh, known...), spent...), 0, 100)
		wantAtMost(t, spent, 100)
		if rule.Kind != count.Bucket { // a bucket is not remembered, and refills anyway
			wantAtMost(t, known, 100)
		}
		for _, c := range append(fresh, known...) {
			if c.passed < 90 {
				t.Errorf("a visitor got %d under %+v", c.passed, rule)
			}
		}
	}
}

func TestANodeThatKeepsPausingCostsACalmDomainNothing(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		w := NewWorld(seed, 3)
		w.Slots = 32
		w.startAll()
		refused := 0
		for range 30 {
			d := w.capped(10)
			for i := range 40 {
				w.After(time.Duration(i*500+w.Rand.IntN(500))*ms, func() {
					d.send(w.Nodes[i%2], uncleared, replication.Intent{}, func(v replication.Verdict) {
						if !v.OK {
							refused++
						}
					})
				})
			}
		}
		for range 30 {
			w.Nodes[2].Pause(400 * ms)
			w.Run(700 * ms)
		}
		if refused > 0 {
			t.Errorf("seed %d: the healthy nodes refused %d requests", seed, refused)
		}
	}
}

func TestRuleHeartbeatsRest_AnIdleNodeSendsFewAndLosesNoPeer(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 40)
	w.Slots = 8
	w.startAll()
	w.Run(2 * second)
	before := w.Packets
	w.Run(6 * second)
	if rate := (w.Packets - before) / 6 / len(w.Nodes); rate > 70 {
		t.Errorf("an idle node sends %d packets a second", rate)
	}
	w.Delay = func(_, _ *Node) time.Duration {
		if w.Rand.IntN(100) < 3 {
			return -1
		}
		return ms
	}
	w.Run(10 * second)
	for _, n := range w.Nodes {
		if lapses := n.Core.Stats().Lapses; lapses > 0 {
			failChecker(t, int(lapses), 0, "%s has lost a peer %d times at 3 %% packet loss", n.Name, lapses)
		}
	}
}
