package durable

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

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

func TestALossExpiresWithItsFactsAndExpiredFactsAreNoLoss(t *testing.T) {
	inCluster(t, "a", func(c *cluster) { c.until = time.Now().Add(5 * time.Minute) }, func(c *cluster) {
		for _, matters := range []bool{true, false} {
			c.stop("a")
			c.check(os.Remove(filepath.Join(c.dir("a"), "facts")))
			c.start("a")
			if matters {
				c.expectLoss(3*time.Minute, "vanished")
				time.Sleep(time.Minute)
			}
			c.expectNoLoss()
		}
	})
}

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

func TestFactsThatAllNodesHoldNeedOnlyOneOfThem(t *testing.T) {
	inCluster(t, "abc", func(c *cluster) { c.copies = 0 }, func(c *cluster) {
		damage := func(names string) {
			c.stop("abc")
			for name := range strings.SplitSeq(names, "") {
				c.check(os.Truncate(filepath.Join(c.dir(name), "facts"), 0))
			}
			c.start("abc")
		}
		damage("ab")
		c.expectNoLoss()
		damage("abc")
		c.expectLoss(5*time.Second, "the file is damaged")
	})
}

func TestAPeerOfAnOlderReleaseCountsAsACopy(t *testing.T) {
	inCluster(t, "a", func(c *cluster) { c.size, c.old = 2, []string{"b"} }, func(c *cluster) {
		c.crash("a")
		c.check(os.Remove(filepath.Join(c.dir("a"), "facts")))
		c.start("a")
		c.expectNoLoss()
	})
}

func TestATimeoutYieldsAGap(t *testing.T) {
	inCluster(t, "abc", diskless, func(c *cluster) {
		a := c.node("a")
		a.kind.waiting.Store(true)
		c.expectNoLoss()
		if a.Unready() == "" {
			t.Error("it is ready while it still fetches")
		}
		c.expectLoss(3*time.Second, "a could not fetch them all")
		if a.Unready() != "" {
			t.Error("it waits beyond the deadline")
		}
		a.Accept(nil)

		began := time.Now()
		c.node("b").kind.stuck.Store(true)
		c.stop("b")
		if time.Since(began) != HandOverMax {
			t.Errorf("the stop took %v", time.Since(began))
		}
		c.expectLoss(time.Second, "b had no data directory")
	})
}

func TestANodeWithoutFactsSendsAndSavesNothing(t *testing.T) {
	inCluster(t, "abc", func(c *cluster) { c.until = time.Time{} }, func(c *cluster) {
		c.stop("a")
		if files, _ := os.ReadDir(c.dir("a")); c.packets.Load() > 0 || len(files) > 0 {
			t.Errorf("%d packets, and the files %v", c.packets.Load(), files)
		}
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

func TestLogsOfGapsMergeInAnyOrder(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		when := func() time.Time { return time.UnixMilli(1 + r.Int64N(4)) }
		gaps := make([]Gap, 12)
		for i := range gaps {
			gaps[i] = Gap{ID: fmt.Sprint(r.IntN(3)), Cause: fmt.Sprint(r.IntN(3)), From: when(), To: when(), Expires: when(), Accepted: when(), Recovered: when()}
		}
		var once, twice gapLog
		for _, g := range gaps {
			once.add(g)
		}
		for _, i := range append(r.Perm(len(gaps)), r.Perm(len(gaps))...) {
			twice.add(gaps[i])
		}
		if !reflect.DeepEqual(once, twice) {
			t.Fatalf("seed %d: %v differs from %v", seed, once, twice)
		}
	}
}

// The JSON below is a manifest in format 1, which every later release must be able to read.
func TestTheFirstManifestIsRead(t *testing.T) {
	inCluster(t, "a", nil, func(c *cluster) {
		c.crash("a")
		c.wipe("a")
		c.check(os.Mkdir(c.dir("a"), 0o700))
		c.check(os.WriteFile(filepath.Join(c.dir("a"), manifestFile), []byte(`{"format":1,"cluster":"test","version":5,
			"kinds":{"facts":{"generation":"7","stored":true,"until":"2000-02-01T00:00:00Z","holders":[{"node":"a","generation":"7","version":5}]}},
			"gaps":[{"id":"x","kind":"bill","cause":"an earlier loss","to":"2000-01-01T00:00:00Z","expires":"2000-02-01T00:00:00Z"}]}`), 0o600))
		c.start("a")
		c.expectLoss(0, "an earlier loss")
		c.expectLoss(0, "vanished")
	})
}

func TestANodeWithIntactFilesIsACopyEvenIfItStoppedBeforeItWasListed(t *testing.T) {
	inCluster(t, "ab", func(c *cluster) { c.copies = 0 }, func(c *cluster) {
		c.crash("ab")
		m, err := readManifest(c.dir("a"), "test")
		c.check(err)
		k := m.Kinds["facts"]
		k.Holders = slices.DeleteFunc(k.Holders, func(x holder) bool { return x.Node == "a" })
		m.Kinds["facts"] = k
		c.check(writeManifest(c.dir("a"), &m))
		c.wipe("b")
		c.start("ab")
		c.expectNoLoss()
	})
}

func FuzzReceive(f *testing.F) {
	f.Add(encode(gapMessage, Gap{ID: "x", To: time.UnixMilli(1), Missing: []Copy{{1, 2}}, Fatal: 1}))
	f.Add(encode(reportMessage, report{Version: 1, Kinds: map[string]kindReport{"facts": {Generation: 1, Until: 1 << 60, CaughtUp: true}}}))
	f.Fuzz(func(t *testing.T, packet []byte) {
		d := New(Config{Node: "a", Log: discard, View: func() View { return View{} }, Send: func(string, []byte) {}})
		d.Load(&fileKind{})
		d.receive(inbound{"b", packet})
		d.step()
		for chunk, err := range d.Export(context.Background(), Scope{}) {
			if err != nil || d.Merge(context.Background(), chunk) != nil {
				t.Errorf("the log cannot be saved: %v", err)
			}
		}
	})
}
