package snapshot

import (
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

func TestASaveAtAnyNodeHasEachFactOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		c.padding = durable.ChunkSize // several batches from each node
		c.fill(18)
		for _, at := range c.ring {
			file, info := c.save(at)
			items := []int64{info.Kinds[0].Items, info.Kinds[1].Items}
			if !slices.Equal(items, []int64{1, 18}) || countsIn(file) != 18 || len(info.Nodes) != 3 || info.Lacks != nil || info.Absent != nil || info.Node != at {
				t.Errorf("at %s: %+v", at, info)
			}
		}
	})
}

func TestASaveNamesAbsentNodesAndLacksOnlyWhatNoOtherNodeHas(t *testing.T) {
	for name, test := range map[string]struct {
		absent       map[string]error
		catchingUp   string
		cause, lacks string
	}{
		"one is down":                        {absent: map[string]error{"b": errDown}, cause: "does not answer"},
		"one is paused":                      {absent: map[string]error{"b": errPaused}, cause: "does not answer"},
		"two are absent":                     {absent: map[string]error{"b": errDown, "c": errPaused}, cause: "does not answer", lacks: "only at b, c"},
		"one is down, and one has restarted": {absent: map[string]error{"b": errDown}, catchingUp: "c", cause: "does not answer", lacks: "c had not caught up"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "a", "b", "c")
				c.fill(30)
				for node, how := range test.absent {
					c.fail(node, how)
				}
				if test.catchingUp != "" {
					c.with(func() { c.nodes[test.catchingUp].counts.waiting = "starting" })
				}
				start := time.Now()
				file, info := c.save("a")
				if len(info.Absent) != len(test.absent) || !strings.Contains(info.Absent[0].Cause, test.cause) || time.Since(start) > surveyTimeout {
					t.Errorf("after %v, absent: %v", time.Since(start), info.Absent)
				}
				if test.lacks == "" && (info.Lacks != nil || countsIn(file) != 30) {
					t.Errorf("it has %d of 30 counts, and lacks %v", countsIn(file), info.Lacks)
				}
				if test.lacks != "" && (len(info.Lacks) != 1 || info.Lacks[0].Kind != durable.KeyCounts || !strings.Contains(info.Lacks[0].Cause, test.lacks)) {
					t.Errorf("it lacks %v", info.Lacks)
				}
			})
		})
	}
}

// whenExportingCounts runs f before each call that exports b's counts, once the other nodes have
// been read.
func (c *cluster) whenExportingCounts(f func() error) {
	c.intercept = func(to, method string) (err error) {
		if to == "b" && method == exportMethod {
			time.Sleep(time.Second)
			var begun bool
			c.with(func() { begun = c.nodes["a"].counts.exports > 0 })
			if begun {
				return f()
			}
		}
		return nil
	}
}

func TestRuleSaveAgain_ACountThatMovesOrWhoseOwnerFailsDuringASaveIsNotLost(t *testing.T) {
	for name, fault := range map[string]func(*cluster){
		"the owners change": func(c *cluster) { c.reassign("b", "c", "a") },
		"an owner fails":    func(c *cluster) { c.fail("b", errDown) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "a", "b", "c")
				c.fill(30)
				c.whenExportingCounts(sync.OnceValue(func() error { fault(c); return nil }))
				if file, info := c.save("a"); countsIn(file) != 30 || info.Lacks != nil {
					t.Errorf(mutantFailurePrefix+"it has %d of 30 counts, and lacks %v", countsIn(file), info.Lacks)
				}
			})
		})
	}
}

func TestASaveDuringWhichTheOwnersKeepChangingIsIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		c.fill(30)
		c.whenExportingCounts(func() error { c.reassign(c.ring[1], c.ring[2], c.ring[0]); return nil })
		if _, info := c.save("a"); len(info.Lacks) != 1 || !strings.Contains(info.Lacks[0].Cause, "owners changed") {
			t.Errorf("it lacks %v", info.Lacks)
		}
	})
}

func TestAnExportThatLosesItsPositionBeginsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.padding = durable.ChunkSize
		c.fill(20)
		var calls atomic.Int32
		c.whenExportingCounts(func() error {
			b := c.nodes["b"]
			if calls.Add(1) == 2 { // the call is served twice, and its first response is lost
				e := b.exports.waiting[0]
				b.serveExport(t.Context(), exportRequest{ID: e.id, Batch: e.batch, Kind: durable.KeyCounts, Owned: true})
			}
			return nil
		})
		if file, info := c.save("a"); countsIn(file) != 20 || info.Absent != nil || c.nodes["b"].counts.exports != 2 {
			t.Errorf("it has %d of 20 counts from %d exports, and misses %v", countsIn(file), c.nodes["b"].counts.exports, info.Absent)
		}
	})
}

type failingWriter struct{ capacity int }

func (w *failingWriter) Write(p []byte) (int, error) {
	if w.capacity -= len(p); w.capacity < 0 {
		return 0, io.ErrClosedPipe
	}
	return len(p), nil
}

func TestInterruptedSavesLeaveNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.padding = durable.ChunkSize
		c.fill(40)
		open := func() (n int) {
			c.with(func() { n = c.nodes["a"].counts.exporting })
			return n
		}
		for range maxExports + 2 {
			if err := c.nodes["a"].Save(t.Context(), &failingWriter{2 * durable.ChunkSize}); !errors.Is(err, io.ErrClosedPipe) {
				t.Fatal(err)
			}
		}
		if open() == 0 || open() > maxExports {
			t.Errorf("%d exports are open", open())
		}
		time.Sleep(exportIdle + time.Second)
		if open() != 0 {
			t.Errorf("%d exports are still open", open())
		}
	})
}

func TestAnItemThatIsTooLargeIsNamedAndTheRestIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		c.padding = MaxChunk - 1 // only a number of two digits is too large
		c.fill(1)
		c.with(func() { c.nodes["a"].blocks.has[10] = true })
		file, info := c.save("a")
		if len(info.Lacks) != 1 || info.Lacks[0].Kind != durable.Overrides || info.Kinds[0].Items != 1 || countsIn(file) != 1 {
			t.Errorf("%+v", info)
		}
	})
}
