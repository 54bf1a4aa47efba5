package durable

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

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
		c.check(writeManifest(nil, c.dir("a"), &m))
		c.wipe("b")
		c.start("ab")
		c.expectNoLoss()
	})
}

// No datagram leaves a node with a log of gaps that it cannot save.
func FuzzReceive(f *testing.F) {
	for _, seconds := range []int64{math.MinInt64, -1 << 40, 1 << 40, math.MaxInt64} {
		f.Add(encode(gapMessage, Gap{ID: "x", To: time.UnixMilli(1), Accepted: time.Unix(seconds, 0)}))
	}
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
