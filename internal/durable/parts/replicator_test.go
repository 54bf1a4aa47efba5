package parts

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/durable"
)

// tally is a minimal Content: a single counter.
type tally struct{ n int }

func (c *tally) Encode() []byte { return []byte(strings.Repeat("|", c.n)) }

// testCluster connects replicators without delay. Use it in a synctest bubble.
type testCluster struct {
	t    *testing.T
	gaps *durable.Driver

	mu      sync.Mutex
	nodes   map[string]*testNode
	cut     map[string]bool
	slow    string // this node responds to no request
	leaving map[string]bool
	asked   int
}

type testNode struct {
	*Replicator
	loaded durable.Loaded
	crash  func()
}

func inCluster(t *testing.T, name string, scenario func(*testCluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(9 * 24 * time.Hour) // away from the start of the month
			gaps := durable.New(durable.Config{Log: slog.New(slog.DiscardHandler)})
			scenario(&testCluster{t: t, gaps: gaps, nodes: map[string]*testNode{}, cut: map[string]bool{}})
		})
	})
}

func (c *testCluster) reachable(from string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.nodes)), func(name string) bool { return name == from || c.cut[name] || c.cut[from] })
}

func (c *testCluster) isolate(name string, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[name] = cut
}

func (c *testCluster) leaves(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaving[name]
}

// start returns once the node is ready.
func (c *testCluster) start(name, dir string) *testNode {
	store := NewStore(Config{
		Node: name, Dir: dir, Format: "tally\n", Random: rand.Uint64, New: func() Content { return &tally{} }, Valid: func([]byte) bool { return true },
	})
	never := func() bool { return false }
	n := &testNode{Replicator: NewReplicator(store, Kind{Name: durable.Bill, Noun: "the tally", Gaps: c.gaps}, Cluster{
		Leaving: func() bool { return c.leaves(name) }, Ready: never, Peers: func() []string { return c.reachable(name) },
		Call: func(ctx context.Context, to string, q *Request) (*Response, error) {
			c.mu.Lock()
			peer := c.nodes[to]
			slow := to == c.slow
			c.asked++
			c.mu.Unlock()
			if slow {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			if peer == nil {
				return nil, errors.New("it is down")
			}
			return peer.Respond(q), nil
		},
	})}
	var err error
	if n.loaded, err = n.Load(); err != nil {
		c.t.Fatal(err)
	}
	store.Expect()
	ctx, cancel := context.WithCancel(c.t.Context())
	n.crash = func() {
		cancel()
		synctest.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.nodes, name)
	}
	c.mu.Lock()
	c.nodes[name] = n
	c.mu.Unlock()
	go n.Run(ctx)
	for n.Progress().Waiting != "" {
		time.Sleep(10 * time.Millisecond)
	}
	synctest.Wait()
	return n
}

func (n *testNode) count(k int) { n.store.Update(time.Now(), func(c Content) { c.(*tally).n += k }) }

func (n *testNode) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), durable.HandOverMax)
	defer cancel()
	err := n.HandOver(ctx)
	n.crash()
	return errors.Join(err, n.Save(true))
}

// expect checks the sum for the current month. It also checks that the report's gaps contain the
// text gap, or that there are none if gap is "".
func (c *testCluster) expect(n *testNode, want int, gap string) {
	c.t.Helper()
	got, q := 0, Query{Month: n.store.Month(time.Now()), Roster: []string{}, Items: "calls", Escape: func(s string) string { return s }}
	report, err := n.Gather(c.t.Context(), q, func(body []byte) { got += len(body) })
	if gaps := strings.Join(report.Gaps, "\n"); err != nil || got != want || !strings.Contains(gaps, gap) || (gaps == "") != (gap == "") {
		c.t.Errorf("got %d with the gaps %q and %v; want %d with %q", got, gaps, err, want, gap)
	}
}

func TestASumIsNeverCompleteWithoutAPart(t *testing.T) {
	inCluster(t, "a node loses its disk before its counts reach a peer", func(c *testCluster) {
		a, b := c.start("a", ""), c.start("b", "")
		b.count(3)
		b.crash()
		c.start("b", "")
		c.expect(a, 0, "b has crashed")
	})
	inCluster(t, "a peer lists a part that it cannot read", func(c *testCluster) {
		dir := filepath.Join(c.t.TempDir(), "a")
		a := c.start("a", dir)
		a.count(3)
		time.Sleep(2 * sealEvery)
		if err := a.Save(true); err != nil {
			c.t.Fatal(err)
		}
		a.crash()
		c.start("a", dir)
		if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
			c.t.Fatal(err)
		}
		c.expect(c.start("b", ""), 0, "missing or damaged")
	})
	inCluster(t, "it is removed instead", func(c *testCluster) {
		a, b := c.start("a", ""), c.start("b", "")
		b.count(3)
		b.crash()
		c.expect(a, 0, "b does not answer")
	})
	inCluster(t, "it was cut off when the month began", func(c *testCluster) {
		a, b := c.start("a", ""), c.start("b", "")
		_, end := a.store.Window(a.store.Month(time.Now()))
		c.isolate("b", true)
		a.store.Seal(end)
		b.store.Update(end, func(c Content) { c.(*tally).n++ })
		b.crash()
		a.crash()
		time.Sleep(time.Until(end))
		c.isolate("b", false)
		c.nodes["a"] = a
		c.start("b", "")
		c.expect(a, 0, "b has crashed")
	})
	inCluster(t, "a single node crashes before its first save", func(c *testCluster) {
		dir := c.t.TempDir()
		a := c.start("a", dir)
		a.count(3)
		a.crash()
		c.expect(c.start("a", dir), 0, "a has crashed")
	})
	inCluster(t, "a loss is accepted", func(c *testCluster) {
		a := c.start("a", "")
		start, _ := a.store.Window(a.store.Month(time.Now()))
		c.gaps.Report(durable.Gap{ID: "before", Kind: durable.Bill, Cause: "last month", To: start.Add(-time.Hour), Expires: durable.Forever})
		c.expect(a, 0, "")
		c.gaps.Report(durable.Gap{ID: "now", Kind: durable.Bill, Cause: "all disks burnt", Expires: durable.Forever, Accepted: time.Now()})
		c.expect(a, 0, "all disks burnt")
		c.gaps.Report(durable.Gap{ID: "log", Kind: durable.GapLog, Cause: "the manifest is damaged", Expires: durable.Forever})
		c.expect(a, 0, "the manifest is damaged")
	})
}

func TestANodeThatExpectsCountsIsAHolderBeforeTheFirst(t *testing.T) {
	inCluster(t, "no count yet", func(c *testCluster) {
		c.start("a", "")
		if p := c.start("b", "").Progress(); !p.Expected || !p.Until.IsZero() {
			c.t.Errorf("the progress is %+v", p)
		}
	})
}

func TestEveryLostFileIsDamageUntilAPeerReplacesIt(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"deleted":   os.Remove,
		"emptied":   func(path string) error { return os.Truncate(path, 0) },
		"truncated": func(path string) error { info, _ := os.Stat(path); return os.Truncate(path, info.Size()-1) },
	} {
		inCluster(t, name, func(c *testCluster) {
			dir := c.t.TempDir()
			c.start("peer", "")
			var first string
			for i := range 2 {
				a := c.start("a", dir)
				a.count(5)
				if i == 0 {
					first = a.store.storage.path(a.store.Month(time.Now()), a.store.Open())
				}
				if err := a.stop(); err != nil {
					c.t.Fatal(err)
				}
			}
			if err := damage(first); err != nil {
				c.t.Fatal(err)
			}
			c.isolate("peer", true)
			for range 2 { // the damage is still reported after a restart
				a := c.start("a", dir)
				if err := a.loaded.Damage; err == nil || !strings.Contains(err.Error(), filepath.Base(first)) {
					c.t.Errorf("the damage is %v", err)
				}
				other := c.start("other", "")
				c.expect(other, 5, "1 of the files")
				if handedOver, last := other.stop(), a.stop(); handedOver != nil || !errors.Is(last, durable.ErrNobodyStays) {
					c.t.Errorf("the last two nodes stop with %v and %v", handedOver, last)
				}
			}
			c.isolate("peer", false)
			c.expect(c.start("a", dir), 10, "")
		})
	}
}

func TestALostFileIsNoDamageWhileNothingWasCounted(t *testing.T) {
	for name, count := range map[string]int{"nothing counted": 0, "counted": 5} {
		inCluster(t, name, func(c *testCluster) {
			dir := c.t.TempDir()
			a := c.start("a", dir)
			err := a.Save(false)
			if count > 0 {
				a.count(count)
			}
			err = errors.Join(err, a.Save(false))
			a.crash()
			if err := errors.Join(err, os.Truncate(a.store.storage.path(a.store.Month(time.Now()), a.store.Open()), 0)); err != nil {
				c.t.Fatal(err)
			}
			a = c.start("a", dir)
			if damage := a.loaded.Damage; (damage != nil) != (count > 0) {
				c.t.Errorf("the damage is %v", damage)
			}
			c.expect(a, 0, "1 of the files") // it may hide a crash
		})
	}
}

func must(data []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return data
}

func TestANewNodeHasAllPartsWhenItIsReady(t *testing.T) {
	inCluster(t, "in turn", func(c *testCluster) {
		old := c.start("n0", "")
		for i := 1; i <= 3; i++ {
			old.count(10)
			old.store.Close(time.Now())
			next := c.start("n"+strconv.Itoa(i), "")
			old.crash()
			old = next
			c.expect(old, 10*i, "")
		}
	})
}

func TestASlowPeerDoesNotKeepAHandoverFromLaterPeers(t *testing.T) {
	inCluster(t, "only the last peer stays", func(c *testCluster) {
		a := c.start("a", "")
		for _, name := range []string{"b", "c", "d", "e"} {
			c.start(name, "")
		}
		last := c.start("f", "")
		c.mu.Lock()
		c.slow, c.leaving = "b", map[string]bool{"c": true, "d": true, "e": true}
		c.mu.Unlock()
		a.count(3)
		if err := a.stop(); err != nil {
			c.t.Error(err)
		}
		c.isolate("b", true)
		c.expect(last, 3, "b does not answer")
	})
}

func TestARestoreBringsEverythingBackOnce(t *testing.T) {
	inCluster(t, "twice", func(c *testCluster) {
		a := c.start("a", "")
		a.count(durable.ChunkSize)
		a.store.Close(time.Now())
		a.count(7)
		var chunks [][]byte
		for chunk, err := range a.Export(c.t.Context(), durable.Scope{}) {
			chunks = append(chunks, must(chunk, err))
		}
		restore := func(n *testNode) {
			for _, chunk := range slices.Concat(chunks, chunks) {
				must(nil, n.Merge(c.t.Context(), chunk))
			}
		}
		a.count(1)
		restore(a)
		c.expect(a, durable.ChunkSize+8, "")
		a.crash()
		dir := c.t.TempDir()
		a = c.start("a", dir)
		restore(a)
		a.crash()
		c.expect(c.start("a", dir), durable.ChunkSize+7, "a has crashed")
	})
}

func TestNodesThatHaveCountedNothingSendNothing(t *testing.T) {
	inCluster(t, "three", func(c *testCluster) {
		for _, name := range []string{"a", "b", "c"} {
			c.start(name, "")
		}
		asked := func(after time.Duration) int {
			time.Sleep(after)
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.asked
		}
		if settled, later := asked(time.Minute), asked(10*time.Minute); later != settled {
			c.t.Errorf("%d questions in ten idle minutes", later-settled)
		}
	})
}

func TestAFullMonthTakesNoFurtherPartsAndSaysSo(t *testing.T) {
	inCluster(t, "bytes", func(c *testCluster) {
		a := c.start("a", "")
		a.store.storage.mu.Lock()
		a.store.storage.monthBytes = 1000
		a.store.storage.mu.Unlock()
		for _, name := range []string{"b", "c"} {
			n := c.start(name, "")
			n.count(1000)
			if err := n.stop(); (err == nil) != (name == "b") {
				c.t.Errorf("%s stops with %v", name, err)
			}
		}
		c.expect(a, 1000, "exceeded the storage limit")
	})
}

func TestTheWindowOfAMonthFollowsTheCalendar(t *testing.T) {
	for _, day := range []int{1, 15, 16, 31} {
		days, _ := calendar.SpecOf("Pacific/Auckland", day).Load()
		store := NewStore(Config{})
		store.SetCalendar(days)
		if start, end := store.Window("2031-03"); store.Month(start) != "2031-03" || store.Month(end) != "2031-04" {
			t.Errorf("with the first day %d, March is from %v to %v", day, start, end)
		}
	}
}

func TestAReportSaysWhoseCountsMayBeMissing(t *testing.T) {
	closed, open := Head{ID: 1, Node: "n", Until: 60_000, Closed: true}, Head{ID: 2, Node: "n", Until: 120_000}
	member, answers := []string{"n"}, func(id uint64) map[string]uint64 { return map[string]uint64{"n": id} }
	for name, c := range map[string]struct {
		roster, running []string
		open            map[string]uint64
		parts           []Head
		state           State
		gap             string
	}{
		"it answers":                  {member, member, answers(2), []Head{closed, open}, Current, ""},
		"it answers, and had no call": {member, member, answers(0), nil, Current, ""},
		"it was scaled away":          {nil, nil, nil, []Head{closed}, Stopped, ""},
		"it crashed and is gone":      {nil, nil, nil, []Head{open, closed}, Old, "after 1970-01-01 00:02:00 UTC"},
		"it crashed and is back":      {member, member, answers(3), []Head{open}, Crashed, "between 1970-01-01 00:02:00 UTC and the crash"},
		"it runs again, and is mute":  {member, member, nil, []Head{closed}, Old, "after 1970-01-01 00:01:00 UTC"},
		"it has never answered":       {member, nil, nil, nil, Missing, "there is no copy"},
	} {
		s := survey{Query: Query{Roster: c.roster, Escape: func(s string) string { return s }}, running: c.running, open: c.open}
		r := s.check(c.parts)
		if gaps := strings.Join(r.Gaps, "\n"); r.Nodes[0].State != c.state || !strings.Contains(gaps, c.gap) || (gaps == "") != (c.gap == "") {
			t.Errorf("%s: got %+v with %q, want %s with %q", name, r.Nodes, gaps, c.state, c.gap)
		}
	}
}
