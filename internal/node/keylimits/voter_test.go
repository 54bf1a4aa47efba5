package keylimits

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

func strictPer(period time.Duration) []policy.Limit {
	limits := hourly(true)
	limits[0].Default.Amounts[0].Period = period
	return limits
}

func (n *node) openGaps() []durable.Gap {
	return slices.DeleteFunc(n.driver.List(durable.KeyCounts), func(g durable.Gap) bool { return !g.Open(time.Now()) })
}

func (n *node) expectGap(what string, words ...string) {
	n.w.t.Helper()
	gaps := n.openGaps()
	if len(gaps) != min(1, len(words)) || slices.ContainsFunc(words, func(s string) bool { return !strings.Contains(gaps[0].Cause, s) }) {
		n.w.t.Fatalf("%s: %s has the open gaps %+v, want one with %q or, without those, none", what, n.deps.Name, gaps, words)
	}
}

// blockSecond exhausts a key, disconnects node a, and restarts node b without its persisted state,
// so that b cannot catch up.
func (w *world) blockSecond(deps Deps) (a, b, c *node) {
	a, b, c = w.startAll()
	a.expect("at first", "spent", perHour)
	a.cut.Store(true)
	b.Close()
	deps.Name = "b"
	return a, w.start(deps), c
}

func TestAWaitForAnAbsentVoterIsAGapUntilItReturns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		a, b, c := w.blockSecond(Deps{})
		if got := b.alarmsAfter(90 * time.Second); !slices.Contains(got, api.AlarmKeyStrict) {
			t.Errorf("the alarms are %v", got)
		}
		b.expectGap("while a is away", "node b", "waits for the counts of a.", "accept the loss")
		c.expect("while a is away", "new", 0)
		a.cut.Store(false)
		time.Sleep(2 * time.Second)
		b.expectGap("after its return")
		c.expect("after its return", "new", perHour)
		c.expect("after its return", "spent", 0)
	})
}

func TestAnAcceptedLossEndsOneWaitButNotTheNext(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		dir := t.TempDir()
		_, b, c := w.blockSecond(Deps{DataDir: dir})
		time.Sleep(10 * time.Second)
		b.driver.Accept(nil)
		time.Sleep(2 * time.Second)
		c.expect("once it is accepted", "new", perHour)
		c.expect("once it is accepted", "spent", 0)
		if gaps := b.driver.List(durable.KeyCounts); len(gaps) != 1 || gaps[0].Accepted.IsZero() {
			t.Errorf("the gaps are %+v, want the accepted one", gaps)
		}
		for range 2 { // the second process also closes the data loss record that the first one opened
			b.Close()
			os.Remove(filepath.Join(dir, "keys", markerFile))
			b = w.start(Deps{Name: "b", DataDir: dir})
			time.Sleep(10 * time.Second)
			b.expectGap("after a crash", "waits for the counts of a")
		}
		c.expect("after a crash", "newer", 0)
	})
}

func TestShortPeriodsEndTheWaitWithoutALoss(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = strictPer(time.Minute)
		_, b, c := w.blockSecond(Deps{})
		time.Sleep(60 * time.Second)
		b.expectGap("within the period", "waits for the counts of a")
		if got := b.alarmsAfter(13 * time.Second); got != nil || !b.report().stats.CaughtUp {
			t.Errorf("after the period, b has the alarms %v, and %+v", got, b.report().stats)
		}
		b.expectGap("after the period")
		c.expect("after the period", "new", perHour)
	})
}

// monthlyOverride is an Admin with one override that has a monthly amount.
type monthlyOverride struct{ lateAdmin }

func (*monthlyOverride) EachOverride(_ string, visit func(policy.Allowed)) {
	visit(policy.Allowed{Amounts: []policy.Amount{{Units: 5, Calendar: "month"}}})
}

func TestTheLongestPeriodCoversPlansBurstsAndOverrides(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members, w.limits = []string{"a"}, strictPer(time.Minute)
		a := w.start(Deps{Name: "a"})
		expect := func(what string, atLeast, atMost time.Duration) {
			t.Helper()
			a.Apply(w.setting())
			if a.longestStrictPeriod() < atLeast || a.longestStrictPeriod() > atMost {
				t.Errorf("with %s, got %v", what, a.longestStrictPeriod())
			}
		}
		expect("a default", time.Minute, time.Minute)
		w.limits = strictPer(time.Minute)
		w.limits[0].Burst = 10 * perHour
		expect("a burst", 10*time.Minute, 11*time.Minute)
		w.limits = strictPer(time.Minute)
		w.limits[0].Plans = map[string]policy.Allowed{"pro": hourly(true)[0].Default}
		expect("a plan", time.Hour, time.Hour)
		a = w.add(Deps{Name: "b"})
		a.Attach(&monthlyOverride{})
		expect("an override", 28*24*time.Hour, 32*24*time.Hour)
		w.limits = hourly(false)
		expect("no strict limit", 0, 0)
	})
}

func TestRegroupAcceptsTheLossItselfAndLeavesAnAlarm(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		_, b, c := w.blockSecond(Deps{Recovery: Recovery{Mode: "regroup", After: 10 * time.Second, Partitions: true}})
		time.Sleep(8 * time.Second)
		c.expect("before remove_after", "new", 0)
		time.Sleep(6 * time.Second)
		c.expect("after it", "new", perHour)
		c.expect("after it", "spent", 0)
		b.expectGap("after it", "may be exceeded", "without the counts of a ", "regroup")
	})
}

func TestTheFounderOfANewLineageServesAtOnceAndReportsTheLoss(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		w.start(Deps{Name: "a"})
		w.start(Deps{Name: "b"})
		c := w.start(Deps{Name: "c", Recovery: Recovery{Mode: "regroup", After: time.Minute, Partitions: true}})
		w.awaitReady(w.all()...)
		c.expect("at first", "spent", perHour)
		c.cut.Store(true)
		c.Apply(Setting{Limits: w.limits})
		time.Sleep(3 * time.Second)
		w.members, w.lineage = []string{"c"}, 2
		s := w.setting()
		s.Regroups = 1
		c.Apply(s)
		c.expect("after the regroup", "new", perHour)
		c.expect("after the regroup", "spent", 0)
		time.Sleep(2 * time.Second)
		c.expectGap("after the regroup", "without the counts of a, b ", "each side grants the whole limit")
	})
}

func TestANodeThatRegroupsUnderAnotherFounderDoesNotListItselfAsAbsent(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		w.start(Deps{Name: "a"})
		w.start(Deps{Name: "b"})
		c := w.start(Deps{Name: "c", Recovery: Recovery{Mode: "regroup", After: time.Minute}})
		w.awaitReady(w.all()...)
		w.members, w.lineage = []string{"b"}, 2
		s := w.setting()
		s.Regroups = 1
		c.Apply(s)
		time.Sleep(2 * time.Second)
		c.expectGap("after the regroup", "without the counts of a (")
	})
}

func TestABootstrappedMajorityNeedsNoOperator(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		s := w.setting()
		s.Bootstrapped = true
		a, b := w.add(Deps{Name: "a"}), w.add(Deps{Name: "b"})
		a.Apply(s)
		time.Sleep(20 * time.Second)
		b.Apply(s)
		time.Sleep(73 * time.Second)
		a.expect("without the third", "k", perHour)
		a.expectGap("without the third")

		b.Close()
		b = w.add(Deps{Name: "b"})
		b.Apply(s) // the bootstrap flag was left on the node's command line
		time.Sleep(80 * time.Second)
		b.expectGap("after a restart", "waits for the counts of c")
	})
}

func TestOnlyAnIntactOriginalMarkerRestoresTheVoteAndOnlyOnce(t *testing.T) {
	rewrite := func(change func([]byte) []byte) func(*world, string) {
		return func(_ *world, path string) {
			data, _ := os.ReadFile(path)
			os.WriteFile(path, change(data), 0o600)
		}
	}
	for _, tc := range []struct {
		name      string
		whileDown func(w *world, path string)
		votes     bool
		log       string
	}{
		{"untouched", func(*world, string) {}, true, ""},
		{"truncated", rewrite(func(b []byte) []byte { return b[:len(b)-1] }), false, "damaged"},
		{"empty", rewrite(func([]byte) []byte { return nil }), false, "damaged"},
		{"of another node", rewrite(func(b []byte) []byte { return bytes.Replace(b, []byte(`"node":"b"`), []byte(`"node":"a"`), 1) }), false, "another node"},
		{"copied", func(_ *world, path string) {
			data, _ := os.ReadFile(path)
			os.WriteFile(path+"2", data, 0o600)
			os.Rename(path+"2", path)
		}, false, "it is a copy"},
		{"of another lineage", func(w *world, _ string) { w.lineage++ }, false, ""},
		{"too large for the table", func(w *world, _ string) { w.shards = 1 }, false, "node.key_table"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.limits = strictPer(10 * time.Minute) // counts with such a short period are saved only in the marker file
				deps := Deps{Name: "b", DataDir: t.TempDir()}
				a, b, c := w.start(Deps{Name: "a"}), w.start(deps), w.start(Deps{Name: "c"})
				w.awaitReady(a, b, c)
				c.cut.Store(true)
				time.Sleep(2 * time.Second)
				a.expect("without c", "spent", perHour)
				a.expect("without c", "also spent", perHour)
				b.stop()
				a.cut.Store(true)
				c.cut.Store(false)
				path := b.disk.path(markerFile)
				tc.whileDown(w, path)
				w.start(deps)
				if _, err := os.Stat(path); !os.IsNotExist(err) {
					t.Errorf("the marker is still there when the node runs: %v", err)
				}
				time.Sleep(3 * time.Second)
				c.expect("after the restart", "spent", 0)
				c.expect("after the restart", "new", map[bool]int{true: perHour}[tc.votes])
				if !strings.Contains(w.log.String(), tc.log) {
					t.Errorf("the log lacks %q:\n%s", tc.log, w.log.String())
				}
			})
		})
	}
}

func TestRuleSaveAfterDeparture_TheLastMemberHasAllCountsOnDisk(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		dir, atCrash := t.TempDir(), t.TempDir()
		a, b, c := w.start(Deps{Name: "a"}), w.start(Deps{Name: "b"}), w.start(Deps{Name: "c", DataDir: dir})
		w.awaitReady(a, b, c)
		c.cut.Store(true) // c gets the counts only after the roster has changed
		time.Sleep(2 * time.Second)
		a.expect("at first", "spent", perHour)
		w.members = []string{"c"}
		for _, n := range w.all() {
			n.Apply(w.setting())
		}
		c.cut.Store(false)
		time.Sleep(time.Second)
		a.stop()
		b.stop()
		synctest.Wait()
		if err := os.CopyFS(atCrash, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		c.Close()
		c = w.start(Deps{Name: "c", DataDir: atCrash})
		c.expect(objection+"after the crash", "spent", 0)
		c.expect("after the crash", "new", perHour)
	})
}

func TestRuleConfirmBeforeSecret_AMemberWithoutStateDoesNotCountFromZero(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members, w.limits = []string{"c"}, hourly(true)
		c, s := w.add(Deps{Name: "c"}), w.setting()
		s.Unconfirmed = true
		c.Apply(s)
		time.Sleep(2 * durable.CatchUpMax)
		c.expect(objection+"while it is unconfirmed", "k", 0)
		c.Apply(w.setting())
		w.awaitReady(c)
		c.expect("once it is confirmed", "k", perHour)
	})
}

func TestRuleMergeIsReported_StrictCountsOfSeparateClustersRaiseTheAlarm(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members, w.limits = []string{"c"}, hourly(true)
		c := w.start(Deps{Name: "c", Recovery: Recovery{Mode: "regroup", Partitions: true}})
		merge := func(number int) {
			s := w.setting()
			s.Lineage, s.Merges = uint64(number), number
			c.Apply(s)
			time.Sleep(2 * time.Second)
		}
		merge(1)
		c.expectGap("after a merge without counts")
		c.expect("between the merges", "k", perHour)
		merge(2)
		merge(3)
		c.expectGap(objection+"after merges with counts", "may have been exceeded")
	})
}

func TestRuleAwaitGroup_AFounderWithoutCountsGetsThoseOfItsGroupFirst(t *testing.T) {
	for _, counterRuns := range []bool{false, true} {
		inWorld(t, func(w *world) {
			w.members, w.limits = []string{"b"}, hourly(true)
			gossipKey := []byte("the same at both nodes")
			a, b := w.add(Deps{Name: "a", GossipKey: gossipKey}), w.start(Deps{Name: "b", GossipKey: gossipKey})
			b.expect("at first", "spent", perHour)
			b.cut.Store(true)
			if counterRuns {
				a.Apply(w.setting())
				time.Sleep(3 * time.Second)
			}
			w.members, w.lineage = []string{"a"}, 1
			s := w.setting()
			s.Group = []string{"b", "crashed"}
			a.Apply(s)
			time.AfterFunc(time.Second, func() {
				b.cut.Store(false)
				b.Apply(w.setting())
			})
			a.expect(objection+"right after the regroup", "spent", 0)
			time.Sleep(5 * time.Second)
			a.expect("after the wait", "new", perHour)
		})
	}
}
