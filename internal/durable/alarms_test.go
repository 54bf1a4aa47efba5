package durable

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func billed(c *cluster) { c.billed = true }

// inTurn applies an action to one node after the other, with a pause after each.
func inTurn(names string, pause time.Duration, action func(name string)) {
	for name := range strings.SplitSeq(names, "") {
		action(name)
		time.Sleep(pause)
	}
}

// expectExact checks that the cluster settles without any gap, whether open or not.
func (c *cluster) expectExact() {
	c.t.Helper()
	time.Sleep(25 * time.Second)
	for _, name := range c.running() {
		if gaps := c.node(name).Missing(c.t.Context()); len(gaps) > 0 {
			c.t.Errorf("%s has the gaps %+v", name, gaps)
		}
	}
}

// expectMissing checks that the nodes' gaps together, as an export reads them, cover the time from
// from to to, and begin at most slack earlier.
func (c *cluster) expectMissing(from, to time.Time, slack time.Duration) {
	c.t.Helper()
	var gaps []Gap
	for _, name := range c.running() {
		gaps = append(gaps, c.node(name).Missing(c.t.Context())...)
	}
	slices.SortFunc(gaps, func(a, b Gap) int { return a.From.Compare(b.From) })
	covered := from
	for _, g := range gaps {
		if !g.From.After(covered) {
			covered = later(covered, g.To)
		}
	}
	if len(gaps) == 0 || gaps[0].From.After(from) || gaps[0].From.Before(from.Add(-slack)) || covered.Before(to) {
		c.t.Errorf("the gaps are %+v, want %v to %v", gaps, from, to)
	}
}

// killInDrain kills a node whose handover is complete, before its drain has ended.
func (c *cluster) killInDrain(names string) {
	inTurn(names, 0, func(name string) {
		c.node(name).Leave()
		c.node(name).kind.moved.Store(true)
		c.node(name).StopAdmitting()
	})
	time.Sleep(time.Second)
	c.crash(names)
}

// The other nodes have not reported their copies of c's first fact when c is destroyed.
func TestTheLossOfTheNodeWithTheFirstFactRaisesNoAlarm(t *testing.T) {
	inCluster(t, "abc", func(c *cluster) { c.copies, c.waiting = 0, "ab" }, func(c *cluster) {
		c.crash("c")
		c.wipe("c")
		c.start("c")
		c.expectNoLoss()
	})
}

func TestNodesWithEmptyOrOutdatedDisksDoNotHideALoss(t *testing.T) {
	inCluster(t, "ab", billed, func(c *cluster) {
		c.stop("b")
		c.start("cd")
		time.Sleep(15 * time.Second)
		c.stop("acd")
		c.wipe("cd")
		c.start("abcd")
		c.expectLoss(time.Minute, "c has restarted without its data")
	})
}

func TestAFullDiskIsALossOnlyIfNoOtherNodeTookOver(t *testing.T) {
	for _, copies := range []int{0, 2} {
		inCluster(t, "ab", func(c *cluster) { c.copies, c.billed = copies, copies > 0 }, func(c *cluster) {
			c.node("b").kind.full.Store(true)
			time.Sleep(15 * time.Second)
			c.stop("b")
			c.start("b")
			c.expectExact()
			c.stop("b")
			time.Sleep(15 * time.Second)
			filled := time.Now()
			c.node("a").kind.full.Store(true)
			time.Sleep(time.Minute)
			c.stop("a")
			c.start("a")
			c.expectLoss(5*time.Second, "a ended without saving")
			c.expectMissing(filled, filled.Add(time.Minute), 11*time.Second)
		})
	}
}

func TestANodeThatWasCutOffBeforeItLostItsDiskLeavesAllThatTimeMissing(t *testing.T) {
	inCluster(t, "abc", billed, func(c *cluster) {
		cut := time.Now()
		c.partition("c")
		time.Sleep(time.Minute)
		c.crash("c")
		c.wipe("c")
		c.partition("")
		c.start("c")
		c.expectNoLoss()
		c.expectMissing(cut, cut.Add(time.Minute), 5*time.Second)
	})
}

func TestTheTimeOfAPartitionIsMissingOnBothSidesWhileItLasts(t *testing.T) {
	inCluster(t, "abc", billed, func(c *cluster) {
		c.partition("c")
		time.Sleep(time.Minute)
		now := time.Now()
		for _, name := range c.running() {
			if gaps := c.node(name).Missing(c.t.Context()); !slices.ContainsFunc(gaps, func(g Gap) bool { return !g.To.Before(now) }) {
				t.Errorf("at %v, %s has only the gaps %+v", now, name, gaps)
			}
		}
		c.partition("")
		c.expectExact()
	})
}

func TestNodesThatWereCutOffDoNotVouchForEachOthersLosses(t *testing.T) {
	inCluster(t, "abcd", billed, func(c *cluster) {
		c.partition("a")
		time.Sleep(8 * time.Second)
		crash := time.Now()
		c.crash("cd")
		c.partition("")
		c.expectLoss(time.Minute, "there is no answer from c, d")
		c.start("c")
		time.Sleep(time.Minute)
		c.expectMissing(crash.Add(-time.Second), crash, 20*time.Second)
	})
}

func TestAReportThatWaitedDuringAPauseDoesNotShortenTheMissingTime(t *testing.T) {
	start := time.Now()
	a := newTracker(start, "a", &manifest{})
	k := a.addKind(Description{Name: KeyCounts}, manifestKind{}, Loaded{}, 2)
	// b has been unable to copy its facts since its 10th second.
	for _, x := range []struct{ sent, read time.Duration }{{10, 10}, {11, 30}, {18, 30}} {
		sent := start.Add(x.sent * time.Second)
		a.receive(start.Add(x.read*time.Second), "b", &report{Version: 5, Started: 5, Began: ageOf(sent, start), Kinds: map[string]kindReport{
			KeyCounts: {Generation: 7, Writes: true, Copied: ageOf(sent, start.Add(10*time.Second))},
		}})
	}
	if got := k.writers[0].Copied.Sub(start).Round(time.Second); got != 10*time.Second {
		t.Errorf("b's facts count as copied for its first %v", got)
	}
}

func TestAFullLogStillCoversTheTimeOfEveryGap(t *testing.T) {
	var log gapLog
	day := func(i int) time.Time { return time.Unix(int64(i+1)*86400, 0) }
	for i := range 3 * maxGaps {
		log.add(Gap{ID: fmt.Sprint(i), Kind: []string{KeyCounts, Bill}[i%2], Crash: i%4 == 0, From: day(i), To: day(i).Add(time.Second), Expires: Forever})
	}
	for i := range 3 * maxGaps {
		if !slices.ContainsFunc(log, func(g Gap) bool {
			return g.Kind == []string{KeyCounts, Bill}[i%2] && !g.From.After(day(i)) && g.To.After(day(i))
		}) {
			t.Errorf("no gap covers day %d", i)
		}
	}
	if len(log) != maxGaps {
		t.Errorf("the log has %d gaps", len(log))
	}
}

func TestAnOldDiskOfAnOlderReleaseRaisesNoAlarm(t *testing.T) {
	inCluster(t, "a", billed, func(c *cluster) {
		c.crash("a")
		c.size = 2
		for name, holders := range map[string]string{"a": `{"node":"a","generation":"7","version":5}`, "d": `{"node":"e","generation":"9","version":5},{"node":"f","generation":"11","version":5}`} {
			c.check(os.MkdirAll(c.dir(name), 0o700))
			c.check(os.WriteFile(filepath.Join(c.dir(name), "facts"), []byte(fileText), 0o600))
			c.check(os.WriteFile(filepath.Join(c.dir(name), manifestFile), fmt.Appendf(nil, `{"format":1,"cluster":"test","version":5,"since":1,
				"kinds":{"facts":{"generation":"%d","stored":true,"until":"2000-02-01T00:00:00Z","holders":[%s]}}}`, 7+name[0]-'a', holders), 0o600))
		}
		c.start("ad")
		c.expectNoLoss()
		c.expectExact()
	})
}
