//go:build slow

package durable

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestNothingIsReportedWhileACopySurvives(t *testing.T) {
	for name, scenario := range map[string]func(*cluster){
		"each node in turn loses its disk": func(c *cluster) {
			for _, n := range []string{"a", "b", "c"} {
				c.crash(n)
				c.wipe(n)
				c.start(n)
				time.Sleep(3 * time.Second)
			}
		},
		"one file is deleted": func(c *cluster) {
			c.stop("b")
			c.check(os.Remove(filepath.Join(c.dir("b"), "facts")))
			c.start("b")
		},
		"two nodes die, with time to copy in between": func(c *cluster) {
			c.crash("b")
			time.Sleep(2 * recopyTime)
			c.crash("c")
		},
		"two nodes leave together and return empty": func(c *cluster) {
			c.stop("bc")
			c.wipe("bc")
			c.start("bc")
		},
		"all crash and restart": func(c *cluster) {
			c.crash("abc")
			c.start("abc")
		},
		"all stop, and one returns empty": func(c *cluster) {
			c.stop("abc")
			c.wipe("c")
			c.start("abc")
		},
		"new nodes join": func(c *cluster) { c.start("def") },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", nil, func(c *cluster) {
				scenario(c)
				c.expectNoLoss()
			})
		})
	}
}

func TestAGapEndsByItselfWhenAMissingHolderReturnsWithItsData(t *testing.T) {
	inCluster(t, "abcde", nil, func(c *cluster) {
		c.crash("de")
		c.expectLoss(15*time.Second, "there is no answer from d, e")
		c.wipe("d")
		c.start("d")
		c.expectLoss(15*time.Second, "there is no answer from d, e")
		c.start("e")
		time.Sleep(3 * time.Second)
		c.expectNoLoss()

		c.partition("ab")
		c.expectLoss(15*time.Second, "there is no answer from")
		c.partition("")
		time.Sleep(3 * time.Second)
		c.expectNoLoss()
	})
}

func TestTheLargestGapsReachAllNodesAndTheLogStaysBounded(t *testing.T) {
	inCluster(t, "ab", nil, func(c *cluster) {
		a, b := c.node("a"), c.node("b")
		long := strings.Repeat("é", 1000)
		for i := range 3 * maxGaps {
			g := Gap{ID: fmt.Sprint(i, long), Kind: long, Cause: long, From: time.Now(), Expires: Forever, Missing: make([]Copy, 50)}
			[]*member{a, b}[i%2].Report(g)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		if got := a.List(""); len(got) != maxGaps || !reflect.DeepEqual(got, b.List("")) || !isSummary(got[0]) || !strings.HasPrefix(got[1].ID, "129") {
			t.Errorf("a has %d gaps and b %d, or other ones", len(got), len(b.List("")))
		}
	})
}

func TestASingleNodeReportsEveryKindOfDamageAtOnceAndUntilItIsAccepted(t *testing.T) {
	for words, damage := range map[string]func(dir string) error{
		"at a, the file is damaged":       func(dir string) error { return os.Truncate(filepath.Join(dir, "facts"), 2) },
		"at a, their files have vanished": func(dir string) error { return os.Remove(filepath.Join(dir, "facts")) },
		"manifest.json is damaged":        func(dir string) error { return os.Truncate(filepath.Join(dir, manifestFile), 9) },
		"manifest.json has vanished":      func(dir string) error { return os.Remove(filepath.Join(dir, manifestFile)) },
		"the file is damaged": func(dir string) error { // as on the disk of an older release
			os.Remove(filepath.Join(dir, manifestFile))
			os.Remove(filepath.Join(dir, "manifest.written"))
			return os.Truncate(filepath.Join(dir, "facts"), 0)
		},
	} {
		inCluster(t, "a", nil, func(c *cluster) {
			c.stop("a")
			c.start("a")
			c.expectNoLoss()
			c.stop("a")
			c.check(damage(c.dir("a")))
			c.start("a")
			c.expectLoss(0, words)
			time.Sleep(2 * time.Second)
			c.crash("a")
			c.start("a")
			c.expectLoss(time.Minute, words)
			if accepted := c.node("a").Accept(nil); len(accepted) != 1 || !c.node("a").Accepted(accepted[0].ID) {
				t.Errorf("accepted %v", accepted)
			}
			c.crash("a")
			c.start("a")
			c.expectNoLoss()
		})
	}
}

func TestAllNodesReportTheLossOfAsManyCopiesAsThereAre(t *testing.T) {
	for name, scenario := range map[string]func(*cluster){
		"two disks are lost": func(c *cluster) {
			c.crash("bc")
			c.wipe("bc")
		},
		"two disks are lost while all are down": func(c *cluster) {
			c.stop("abc")
			c.wipe("bc")
			c.start("a")
		},
		"two disks are old": func(c *cluster) {
			backup := filepath.Join(c.t.TempDir(), "backup")
			c.crash("bc")
			for _, n := range []string{"b", "c"} {
				c.check(os.CopyFS(backup+n, os.DirFS(c.dir(n))))
			}
			c.start("bc")
			c.expectNoLoss()
			c.crash("bc")
			c.wipe("bc")
			for _, n := range []string{"b", "c"} {
				c.check(os.Rename(backup+n, c.dir(n)))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", nil, func(c *cluster) {
				scenario(c)
				c.start("bc")
				c.expectLoss(5*time.Second, "c has restarted without its data")
				c.expectLoss(time.Minute, "b has restarted without its data")
				c.node("c").Accept(nil)
				time.Sleep(time.Millisecond)
				c.expectNoLoss()
			})
		})
	}
}
