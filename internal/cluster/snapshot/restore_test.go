package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/api"
)

// disaster saves a cluster with 30 counts, destroys it, and founds an empty one after some time.
func disaster(t *testing.T, after time.Duration) (founded *cluster, file []byte, facts string) {
	lost := newCluster(t, "a", "b", "c")
	lost.fill(30)
	file, _ = lost.save("a")
	for _, n := range lost.nodes {
		n.stop()
	}
	time.Sleep(after)
	return newCluster(t, "a", "b", "c"), file, lost.facts()
}

func TestRuleRestoreLeavesGap_AllFactsReturnAndTheTimeSinceTheSaveIsALossOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file, want := disaster(t, time.Hour)
		founded := time.Now()
		time.Sleep(time.Minute)
		restored := c.restore("b", file)
		if c.facts() != want || !restored.Complete || len(restored.Nodes) != 3 || len(restored.Losses) != 2 {
			t.Fatalf(mutantFailurePrefix+"%+v\ngot\n%swant\n%s", restored, c.facts(), want)
		}
		for name, n := range c.nodes {
			gaps := n.driver.List(durable.KeyCounts)
			if len(gaps) != 1 || !gaps[0].Open(time.Now()) || !gaps[0].From.Equal(restored.Snapshot.Taken) || !gaps[0].To.Equal(founded) {
				t.Errorf("%s has the gaps %+v", name, gaps)
			}
			if n.counts.saved != 20 || n.blocks.saved != 1 {
				t.Errorf("%s has saved %d counts and %d blocks", name, n.counts.saved, n.blocks.saved)
			}
		}
		c.nodes["a"].driver.Accept(nil)
		time.Sleep(time.Minute)
		accepted := c.nodes["c"].driver.List("")
		c.restore("c", file)
		if c.facts() != want || !reflect.DeepEqual(c.nodes["c"].driver.List(""), accepted) || accepted[0].Open(time.Now()) {
			t.Errorf("after a second restore: %s%+v", c.facts(), c.nodes["c"].driver.List(""))
		}
	})
}

func TestTheGapOutlastsTheWindowsOfAnOldSnapshotAndCoversWhatItLacked(t *testing.T) {
	taken := time.Date(2026, 11, 30, 0, 0, 0, 0, time.UTC)
	info := Info{Header: Header{Taken: taken, Since: taken.Add(-time.Hour)}, Trailer: Trailer{
		Until: map[string]time.Time{"counts": taken.AddDate(0, 0, 1)}, Lacks: []Lack{{Kind: "bill"}},
	}}
	var kinds []kind
	for _, name := range []string{"counts", "bill", "unused"} {
		kinds = append(kinds, kind{Description: durable.Description{Name: name}})
	}
	lost := taken.AddDate(0, 0, 15)
	gaps := gapsAfter(&info, lost, kinds)
	if len(gaps) != 2 || !gaps[0].Open(lost.AddDate(0, 0, 10)) || !gaps[0].From.Equal(taken) || !gaps[1].From.IsZero() {
		t.Errorf("got %+v", gaps)
	}
}

func TestARestoreIntoAClusterThatLostNothingRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		c.fill(10)
		file, _ := c.save("a")
		for _, name := range c.ring { // a rolling deploy without disks
			c.nodes[name].stop()
			c.start(name, "")
			c.fill(30)
			time.Sleep(10 * time.Second)
		}
		want := c.facts()
		if restored := c.restore("a", file); c.facts() != want || !restored.Complete || restored.Losses != nil || len(c.nodes["a"].driver.List("")) > 0 {
			t.Errorf("%+v, with the gaps %+v", restored, c.nodes["a"].driver.List(""))
		}

		for _, n := range c.nodes {
			n.stop()
		}
		dir := t.TempDir()
		single := &cluster{t: t, nodes: map[string]*testNode{}, ring: []string{"a"}}
		first := single.start("a", dir)
		single.fill(10)
		file, _ = single.save("a")
		first.stop()
		time.Sleep(time.Hour)
		single.start("a", dir)
		if single.restore("a", file).Losses != nil {
			t.Error("a restart with the disk counts as the loss of the cluster")
		}
	})
}

func TestNothingIsMergedFromAFileThatIsNotVerifiedWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file, _ := disaster(t, time.Hour)
		a, empty := c.nodes["a"], c.facts()
		damaged, truncated := slices.Clone(file), file[:len(file)-1]
		damaged[len(file)-40]++
		_, chunks, _ := decodeFile(file)
		foreign := encode(t, Header{Cluster: "other"}, chunks, Trailer{})
		for _, test := range []struct {
			verified [][]byte
			restored []byte
			want     string
		}{
			{nil, file, "has not verified"},
			{nil, nil, "is empty"},
			{nil, truncated, "is truncated"},
			{[][]byte{truncated}, truncated, "is truncated"},
			{[][]byte{file}, truncated, "is truncated"},
			{[][]byte{damaged}, damaged, "is damaged"},
			{[][]byte{file, damaged}, damaged, "is damaged"},
			{[][]byte{foreign}, foreign, `of the cluster "other"`},
		} {
			for _, f := range test.verified {
				if _, err := a.Verify(bytes.NewReader(f)); (err == nil) != bytes.Equal(f, file) {
					t.Errorf("%s: Verify returns %v", test.want, err)
				}
			}
			_, err := a.Restore(t.Context(), bytes.NewReader(test.restored), RestoreOptions{Size: int64(len(test.restored))})
			if !strings.Contains(fmt.Sprint(err), test.want) || c.facts() != empty || len(a.driver.List("")) > 0 {
				t.Fatalf("got %v, want %q; the cluster has\n%s", err, test.want, c.facts())
			}
		}
	})
}

func TestOnlyVerifiedChunksAreMergedEvenIfAnotherFileHasTheSameHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		header := Header{Cluster: "shop", Taken: time.Now(), Since: time.Now()}
		c.nodes["a"].Verify(bytes.NewReader(encode(t, header, []Chunk{{durable.KeyCounts, 1, []byte("1")}}, Trailer{})))
		other := encode(t, header, []Chunk{{durable.KeyCounts, 1, []byte("2")}, {durable.Overrides, 1, []byte("3")}}, Trailer{})
		if _, err := c.nodes["a"].Restore(t.Context(), bytes.NewReader(other), RestoreOptions{}); !errors.Is(err, errNotTheVerifiedFile) || c.facts() != "a [] []\n" {
			t.Errorf("got %v and %s", err, c.facts())
		}
	})
}

func TestARestoreNamesWhatEachNodeDidNotTakeAndGivesTheRestToTheOthers(t *testing.T) {
	for want, fault := range map[string]func(b *testNode){
		"b  it does not answer":          func(b *testNode) { b.unreachable = errPaused },
		"b key-counts the table is full": func(b *testNode) { b.counts.mergeErr = errors.New("the table is full") },
		"cannot save it: no space":       func(b *testNode) { b.counts.saveErr = errors.New("no space") },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, file, _ := disaster(t, time.Hour)
			c.with(func() { fault(c.nodes["b"]) })
			r := c.restore("a", file)
			if r.Complete || len(r.Missed) != 1 || !strings.Contains(fmt.Sprint(r.Missed), want) || !slices.Equal(r.Nodes, []string{"a", "c"}) || c.nodes["c"].counts.saved != 20 {
				t.Errorf("got %+v, want %q", r, want)
			}
		})
	}
}

func TestAKindOfALaterReleaseIsNamedAndTheRestIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		r := c.restore("a", encode(t, Header{Cluster: "shop", Since: time.Now()}, []Chunk{{"new", 1, nil}, {durable.KeyCounts, 1, []byte("2")}}, Trailer{}))
		if r.Complete || !strings.Contains(fmt.Sprint(r.Missed), `does not know the kind "new"`) || c.facts() != "a [] [2]\n" {
			t.Errorf("got %+v and %s", r.Missed, c.facts())
		}
	})
}

func TestRuleRestoreAgain_ARestoreDuringWhichTheOwnersChangeIsNotComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file, _ := disaster(t, time.Hour)
		move := sync.OnceFunc(func() { c.reassign("c", "b", "a") })
		c.intercept = func(_, method string) error {
			if method == mergeMethod {
				move()
			}
			return nil
		}
		if first, second := c.restore("a", file), c.restore("a", file); first.Complete || !first.Repeat || !second.Complete || second.Repeat {
			t.Errorf(mutantFailurePrefix+"got %+v, and then %+v", first, second)
		}
	})
}

func TestRuleOldOverrides_ASnapshotThatCouldReviveARemovedBlockNeedsAChoice(t *testing.T) {
	for _, test := range []struct {
		days           time.Duration
		choice         string
		blocks, counts int
	}{{29, "", 1, 20}, {29, api.SkipOld, 1, 20}, {30, "", 0, 0}, {30, api.SkipOld, 0, 20}, {30, api.RestoreOld, 1, 20}} {
		synctest.Test(t, func(t *testing.T) {
			c, file, _ := disaster(t, test.days*24*time.Hour)
			r, err := c.tryRestore("a", file, RestoreOptions{OldOverrides: test.choice})
			b, refused := c.nodes["b"], test.counts == 0
			if len(b.blocks.has) != test.blocks || len(b.counts.has) != test.counts || refused != strings.Contains(fmt.Sprint(err), "--old-overrides") ||
				!refused && (test.blocks == 0) != (r.Skipped != nil) {
				t.Errorf(mutantFailurePrefix+"%+v: got %v, skipped %v, and\n%s", test, err, r.Skipped, c.facts())
			}
		})
	}
}
