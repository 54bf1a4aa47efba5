package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

func TestRuleCopyChanges_ACrashFreesNoSpentKeyAndRefusesNoOther(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{perMinute(20), strictly(perMinute(20))} {
		w := running(3)
		spent, modest := w.clients(60, rule), w.clients(60, rule)
		for i := range spent {
			spent[i].spread(20, second)
			modest[i].spread(15, 5*second)
		}
		w.Run(2 * second)
		w.Nodes[1].Kill()
		for _, c := range spent {
			c.spread(20, 3*second)
		}
		w.Run(6 * second)
		for i, c := range modest {
			spent[i].want(t, 20, 20)
			if c.refused > 0 || c.slowest > 200*time.Millisecond {
				t.Fatalf("%+v: %d were refused below the limit, and one waited for %v", rule, c.refused, c.slowest)
			}
		}
	}
}

// useUp checks that each key can spend exactly the remainder of its limit.
func useUp(t *testing.T, w *World, keys []*client) {
	t.Helper()
	for _, c := range keys {
		if c.refused > 0 {
			t.Fatalf("%+v: %d were refused below the limit: %+v", c.req.Rule, c.refused, c.last)
		}
		c.spread(int(c.req.Rule.Limit)-c.passed+3, second)
	}
	w.Run(3 * second)
	for _, c := range keys {
		c.want(t, int(c.req.Rule.Limit), 3)
	}
}

func TestRuleTransferShards_ADeployUnderLoadLosesNoCount(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]bool{"the same names": false, "new names": true} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(1, 6)
			w.SetMembers(w.Nodes[:3])
			for _, n := range w.Nodes[:3] {
				n.Start()
			}
			w.Run(4 * second)
			keys := append(w.clients(100, perHour(100)), w.clients(20, strictly(perHour(100)))...)
			// For limits with a period of an hour, counts also move to the new owner along with the
			// right to increment them, which would hide a broken handover. Shorter periods rely on
			// the handover alone, so test those too.
			short := perHour(100)
			short.Period = count.RecoveryTime
			keys = append(keys, w.clients(100, short)...)
			for _, c := range keys {
				c.spread(60, 14*second)
			}
			w.Run(second)
			for i, n := range w.Nodes[:3] {
				if replace {
					w.Nodes[3+i].Start()
					w.SetMembers(w.Nodes[i : i+4])
					w.Run(2 * second)
				}
				n.Stop(false)
				w.Run(second)
				if replace {
					w.SetMembers(w.Nodes[i+1 : i+4])
				} else {
					n.Start()
				}
				w.Run(second)
			}
			w.Run(9 * second)
			useUp(t, w, keys)
		})
	}
}

func TestARestartOfAllNodesLosesNoCountOfAnHour(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := append(w.clients(100, perHour(30)), w.clients(20, strictly(perHour(30)))...)
	for _, c := range keys {
		c.spread(20, second/10)
	}
	w.Run(second / 9)
	for _, n := range w.Nodes {
		n.Stop(true)
	}
	w.Run(10 * second)
	w.startAll()
	useUp(t, w, keys)
}

func TestRuleOwnShard_TheSidesOfAPartitionAddUp(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys, locked := w.clients(50, perHour(90)), w.client(strictly(perHour(90)))
	for _, c := range keys {
		c.spread(10, second)
	}
	w.Run(3 * second)
	near := w.Delay
	w.isolate(0)
	w.Run(2 * second)
	alone := w.client(perHour(90))
	for range 40 {
		alone.call(w.Nodes[0])
	}
	locked.call(w.Nodes[0])
	locked.call(w.Nodes[1])
	for _, c := range keys {
		for i := range 15 {
			c.call(w.Nodes[i%3])
		}
	}
	w.Run(3 * second)
	alone.want(t, 30, 10)
	locked.want(t, 1, 1)
	w.Delay = near
	w.Run(2 * time.Minute)
	useUp(t, w, keys)
}

func TestABusyKeyOfASmallLimitLosesNothingWithANodeThatCrashes(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := w.clients(100, unconserved(perMinute(100)))
	for _, c := range keys {
		c.spread(100, time.Duration(1+w.Rand.IntN(5))*second)
	}
	w.Run(700 * time.Millisecond)
	w.Nodes[1].Kill()
	w.Run(6 * second)
	for _, c := range keys {
		if c.refused > 0 {
			t.Fatalf("%d were refused after %d of 100", c.refused, c.passed)
		}
	}
}
