//go:build slow

package durable

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestScalingLeavesNoGap(t *testing.T) {
	for name, scenario := range map[string]func(*cluster){
		"an old disk returns": func(c *cluster) {
			inTurn("def", time.Second, c.stop)
			c.start("d")
			c.expectNoLoss()
		},
		"an old disk returns after all others were replaced": func(c *cluster) {
			c.stop("def")
			inTurn("abc", 3*time.Second, func(name string) { c.stop(name); c.wipe(name); c.start(name) })
			c.start("d")
			c.expectNoLoss()
		},
		"an old disk starts first after a full stop": func(c *cluster) {
			inTurn("def", time.Second, c.stop)
			c.stop("abc")
			inTurn("dcab", 15*time.Second, c.start)
		},
		"all stop in turn, and start in the same order": func(c *cluster) {
			inTurn("abcdef", time.Second, c.stop)
			inTurn("abcdef", 15*time.Second, c.start)
		},
		"nodes are killed after their handover": func(c *cluster) {
			c.killInDrain("def")
			c.expectNoLoss()
			c.start("d")
		},
		"nodes leave behind a partition": func(c *cluster) {
			c.partition("a")
			time.Sleep(15 * time.Second)
			c.stop("def")
			c.partition("")
		},
		"a node misses a handover": func(c *cluster) {
			c.partition("a")
			c.stop("f")
			time.Sleep(time.Second)
			c.partition("")
		},
		"one manifest is damaged": func(c *cluster) {
			c.stop("a")
			c.check(os.Truncate(filepath.Join(c.dir("a"), manifestFile), 9))
			c.start("a")
		},
		"a partition ends": func(c *cluster) {
			c.partition("abc")
			time.Sleep(time.Minute)
			c.partition("")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abcdef", billed, func(c *cluster) {
				scenario(c)
				c.expectExact()
			})
		})
	}
}

func TestACrashOfAllCopiesIsALossSinceTheLastSave(t *testing.T) {
	for _, x := range []struct {
		all, crashed string
		pause        time.Duration
	}{{"a", "a", 0}, {"abc", "abc", 0}, {"abc", "abc", 15 * time.Second}, {"abc", "bc", 0}, {"abc", "bc", 15 * time.Second}} {
		t.Run(fmt.Sprint(x), func(t *testing.T) {
			inCluster(t, x.all, billed, func(c *cluster) {
				time.Sleep(5 * time.Second)
				crash := time.Now()
				c.crash(x.crashed)
				time.Sleep(x.pause)
				inTurn(x.crashed, x.pause, c.start)
				c.expectMissing(crash.Add(-4*time.Second), crash, 10*time.Second)
				c.expectLoss(30*time.Second, "ended without saving")
				c.expectMissing(crash.Add(-4*time.Second), crash, 10*time.Second)
			})
		})
	}
}

func TestTheLossOfTheOnlyCopyIsReported(t *testing.T) {
	for name, others := range map[string]func(*cluster, string){"stop": (*cluster).stop, "crash": (*cluster).crash} {
		for _, order := range []string{"abc", "cba", "bc"} {
			t.Run(name+" "+order, func(t *testing.T) {
				inCluster(t, "abc", billed, func(c *cluster) {
					others(c, "c")
					time.Sleep(15 * time.Second)
					alone := time.Now()
					others(c, "b")
					time.Sleep(time.Minute)
					lost := time.Now()
					c.crash("a")
					c.wipe("a")
					inTurn(order, 12*time.Second, c.start)
					c.expectLoss(30*time.Second, "no copy of some is left")
					c.expectMissing(alone, lost, 30*time.Second)
				})
			})
		}
	}
}

// Only b knows that a had the only copy. c has relied on b, and must not vouch for a once b is away.
func TestTheLossOfTheOnlyCopyOutlastsRestarts(t *testing.T) {
	for name, restart := range map[string]func(*cluster){
		"of the node that reported it": func(c *cluster) { c.stop("b"); time.Sleep(15 * time.Second); c.start("b") },
		"of all nodes in turn":         func(c *cluster) { inTurn("bca", time.Second, c.stop); inTurn("acb", 5*time.Second, c.start) },
	} {
		for _, copies := range []int{0, 2} {
			t.Run(fmt.Sprint(name, copies), func(t *testing.T) {
				inCluster(t, "abc", func(c *cluster) { c.copies, c.billed = copies, copies > 0 }, func(c *cluster) {
					inTurn("cba", 3*time.Second, c.stop)
					c.wipe("a")
					c.start("abc")
					c.expectLoss(15*time.Second, "a has restarted without its data")
					restart(c)
					c.expectLoss(30*time.Second, "a has restarted without its data")
				})
			})
		}
	}
}

func TestOneCrashLeavesItsLastMomentsMissingWithoutAnAlarm(t *testing.T) {
	for name, then := range map[string]func(*cluster){
		"it never returns":    func(*cluster) {},
		"it restarts at once": func(c *cluster) { c.start("c") },
		"it restarts later":   func(c *cluster) { time.Sleep(time.Minute); c.start("c") },
		"it returns empty":    func(c *cluster) { c.wipe("c"); c.start("c") },
		"the others restart":  func(c *cluster) { c.stop("ab"); c.start("ab") },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", billed, func(c *cluster) {
				time.Sleep(1300 * time.Millisecond) // a save at the very moment of the crash would leave nothing missing
				crash := time.Now()
				c.crash("c")
				then(c)
				time.Sleep(3 * time.Second)
				c.expectMissing(crash.Add(-time.Second), crash, 15*time.Second)
				c.expectNoLoss()
				c.expectMissing(crash.Add(-time.Second), crash, 15*time.Second)
				for _, g := range c.node("a").List("") {
					if !g.Crash || g.To.After(crash.Add(manifestLag)) {
						t.Errorf("the crash at %v left %+v", crash, g)
					}
				}
			})
		})
	}
}
