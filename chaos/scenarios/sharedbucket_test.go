package scenarios

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var jointSeed = flag.Uint64("joint-seed", 0, "run every case of the shared bucket scenarios, with this seed")

// cases returns all test cases if the flag -joint-seed is set. Otherwise it returns only the first
// case, which is the hardest.
func cases[T any](all ...T) []T {
	if *jointSeed == 0 {
		return all[:1]
	}
	return all
}

func eachSharing(t *testing.T, test func(t *testing.T, w *sharedBucketWorld)) {
	for _, sharing := range cases([2]string{"fair", fairTokens}, [2]string{"plain", plainTokens}) {
		t.Run(sharing[0], func(t *testing.T) { test(t, newSharedBucketWorld(t, 1, sharing[1])) })
	}
}

func TestJointFiftyParallelCallsToAnIdleAccountPass(t *testing.T) {
	for _, nodes := range cases(1, 3) {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			eachSharing(t, func(_ *testing.T, w *sharedBucketWorld) {
				for range 2 { // once in a new cluster, and again after the buckets have refilled
					for i := range 50 {
						w.call(i%nodes, "search", 3000, 2*time.Second, nil)
					}
					w.Run(time.Minute)
				}
				w.requireServed("search")
			})
		})
	}
}

func TestJointLargePromptsAtHalfLoadDelayNoSmallCall(t *testing.T) {
	for _, at := range cases([]int{0, 1, 2, 1}, []int{0, 0, 0, 0}) {
		for _, small := range cases("search", "docs") { // the small calls come from another team, or from the same team
			t.Run(fmt.Sprint(at, small), func(t *testing.T) {
				eachSharing(t, func(t *testing.T, w *sharedBucketWorld) {
					for node := range 3 {
						w.trickle(node, small, 555, time.Second)
					}
					w.Run(20 * time.Second)
					large := 0
					for _, node := range at {
						var try func()
						try = func() {
							if w.admit(node, "docs", 100_000) {
								large++
							} else {
								w.after(100*time.Millisecond, try)
							}
						}
						try()
					}
					w.Run(time.Second)
					if large != 1 {
						t.Errorf("%d large calls have passed after a second, want 1", large)
					}
					w.measure(3)
					w.requireServed(small)
					if large != 4 {
						t.Errorf("%d large calls have passed, want all 4", large)
					}
				})
			})
		}
	}
}

func TestJointLightTrafficElsewhereWastesNothing(t *testing.T) {
	for _, size := range cases[int64](2000, 20_000) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			eachSharing(t, func(t *testing.T, w *sharedBucketWorld) {
				w.flood(0, "batch", size)
				w.trickle(1, "search", 100, time.Second)
				w.trickle(2, "docs", 100, time.Second)
				w.Run(20 * time.Second)
				// The measurement is long enough that one call is less than 1 % of the tokens.
				if used := w.measure(max(2, int(size/1500))); used < 98 {
					t.Errorf("%.1f %% of the limit is used, want 98", used)
				}
				w.requireServed("search")
				w.requireServed("docs")
			})
		})
	}
}

func TestJointSmallTeamIsServedBesideAFloodOfLargeCalls(t *testing.T) {
	for _, size := range cases[int64](100_000, 30_000, 3000) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			w := newSharedBucketWorld(t, 2, fairTokens)
			for node := range 3 {
				w.flood(node, "batch", size)
			}
			w.trickle(0, "search", 800, 3*time.Second)
			w.Run(20 * time.Second)
			w.measure(3)
			w.requireServed("search")
			if w.team("batch").tokens < 2*providerTokens {
				t.Errorf("the flood got %d tokens in three minutes", w.team("batch").tokens)
			}
		})
	}
}

func TestJointLargeCallIsServedBesideAFloodOfSmallOnes(t *testing.T) {
	eachSharing(t, func(t *testing.T, w *sharedBucketWorld) {
		for node := range 3 {
			w.flood(node, "batch", 1000)
		}
		w.Run(10 * time.Second)
		w.call(0, "docs", 80_000, time.Hour, nil)
		for range 4 {
			w.measure(1)
			if w.team("docs").served == 1 {
				return
			}
		}
		t.Error("the large call still waits after four minutes")
	})
}

func TestJointFairTeamsShareOverAllNodes(t *testing.T) {
	w := newSharedBucketWorld(t, 3, fairTokens)
	w.flood(0, "a", 2000)
	w.flood(1, "b", 2000)
	w.flood(1, "c", 2000)
	w.Run(time.Minute)
	used := w.measure(2)
	for name, team := range w.teams {
		if part := float64(team.tokens) / (2 * providerTokens); part < 0.29 || used < 98 {
			t.Errorf("team %s got %.2f of the limit, and all %.1f %%; want a third each", name, part, used)
		}
	}
}

func TestJointClassKeepsItsReserveBesideAFloodElsewhere(t *testing.T) {
	w := newSharedBucketWorld(t, 4, "  - {name: tokens, limit: 200000 tokens/min, classes: [{name: default, reserve: 70%}, {name: batch, reserve: 30%}]}\n")
	w.team("batch").class = 1
	w.flood(0, "batch", 5000)
	w.flood(1, "batch", 5000)
	w.trickle(1, "search", 1000, 600*time.Millisecond)
	w.Run(30 * time.Second)
	if used := w.measure(2); used < 95 {
		t.Errorf("%.1f %% of the limit is used", used)
	}
	w.requireServed("search")
}

func TestRuleFullOnce_ARestartedNodeHasSavedNothing(t *testing.T) {
	w := newSharedBucketWorld(t, 5, plainTokens)
	for node := range 3 {
		w.flood(node, "batch", 2000)
	}
	for _, h := range w.Hosts {
		w.Run(5 * time.Second)
		h.Kill()
		h.Start(true) // --bootstrap was left on, but the persisted state shows that this is a restart
	}
	if used := w.measure(1); used < 90 {
		t.Errorf("%.1f %% of the limit is used after the restarts", used)
	}
}
