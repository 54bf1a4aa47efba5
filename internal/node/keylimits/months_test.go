package keylimits

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// Virtual time starts on 1 January 2000.
func sleepUntil(month time.Month, offset time.Duration) {
	time.Sleep(time.Until(time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC).Add(offset)))
}

// lateInJanuary starts three nodes with a monthly limit, half a minute before the month ends.
func (w *world) lateInJanuary(units int64, strict bool) []fullNode {
	sleepUntil(time.February, -35*time.Second)
	w.limits[0].Strict, w.limits[0].Default.Amounts = strict, []policy.Amount{{Units: units, Calendar: calendar.Month}}
	return w.bootstrap("a", "b", "c")
}

// customers are enough keys for every node to own some. Each sends as many requests as its name says.
const customers = "0 1 2 3 4 5 6 7 8 9"

func sendAsCustomers(nodes []fullNode) {
	for i, key := range strings.Fields(customers) {
		nodes[i%len(nodes)].send(key, i)
	}
}

// expectUsage compares the usage of the keys, and then the reasons why it may be incomplete.
func (n fullNode) expectUsage(month, keys, want string, gaps ...string) {
	n.w.t.Helper()
	usage, err := n.manager.Usage(n.w.t.Context(), api.KeyUsageRequest{Name: "api", Month: month, Keys: strings.Fields(keys)})
	var got []string
	for _, k := range usage.Keys {
		if k.Used != nil {
			got = append(got, fmt.Sprint(*k.Used))
		} else {
			got = append(got, fmt.Sprint(k.AtLeast, "?"))
		}
	}
	if err != nil || strings.Join(got, " ") != want || !strings.Contains(strings.Join(usage.Gaps, " "), strings.Join(gaps, " ")) {
		n.w.t.Errorf("%s month: got %s %q, %v; want %s %q", month, got, usage.Gaps, err, want, gaps)
	}
}

func closeAll(nodes []fullNode) {
	for _, n := range nodes {
		n.Close()
	}
}

// restartAt stops all nodes, and starts them from their disks on the second day of a month.
func (w *world) restartAt(month time.Month, nodes []fullNode) {
	closeAll(nodes)
	sleepUntil(month, 24*time.Hour)
	for i, n := range nodes {
		nodes[i] = w.startFull(Deps{Name: n.deps.Name, DataDir: n.deps.DataDir})
	}
	time.Sleep(5 * time.Second)
}

func TestLastMonthSurvivesItsEndADeployAndARestart(t *testing.T) {
	for _, strict := range []bool{false, true} {
		inWorld(t, func(w *world) {
			nodes := w.lateInJanuary(10, strict)
			sendAsCustomers(nodes)
			nodes[0].expectUsage("this", customers, customers)
			nodes[0].expectUsage("last", "9", "0?", "kept no counts")
			sleepUntil(time.February, 50*time.Millisecond)
			nodes[1].expect("in the new month", "9", 10) // reuses the table entry of the old count
			nodes[0].expectUsage("last", "9", "9?", "not final")
			sleepUntil(time.February, time.Minute)
			nodes[0].expectUsage("2000-01", customers, customers)
			for i, n := range nodes { // each node gets an empty disk
				n.stop()
				nodes[i] = w.startFull(Deps{Name: n.deps.Name, DataDir: w.t.TempDir()})
				time.Sleep(3 * time.Second)
			}
			w.restartAt(time.February, nodes)
			nodes[1].expectUsage("last", customers, customers)
			nodes[2].expectUsage("this", "8 9", "0 10")

			w.restartAt(time.March, nodes) // no node runs when February ends
			nodes[0].expectUsage("last", "8 9", "0 10")
			nodes[0].expectUsage("this", "8 9", "0 0")
			w.restartAt(time.April, nodes)
			if s, _ := nodes[0].Status(); s.Counts+s.StrictCounts != 0 {
				t.Errorf("counts outlast the following month: %+v", s)
			}
		})
	}
}

func TestLastMonthIsRestoredFromASnapshotUnderAnotherSecret(t *testing.T) {
	for _, takenAt := range []time.Duration{-time.Second, time.Second} {
		inWorld(t, func(w *world) {
			kinds := func(n fullNode) []durable.Kind { return []durable.Kind{n.SecretsKind(), n.CountsKind()} }
			nodes := w.lateInJanuary(10, false)
			sendAsCustomers(nodes)
			sleepUntil(time.February, takenAt)
			var chunks [2][][]byte
			for _, n := range nodes {
				for i, kind := range kinds(n) {
					for chunk := range kind.Export(w.t.Context(), durable.Scope{Owned: true}) {
						chunks[i] = append(chunks[i], chunk)
					}
				}
			}
			closeAll(nodes)
			sleepUntil(time.February, 20*24*time.Hour)
			n := w.bootstrap("new")[0]
			n.send("9", 2)
			for range 2 {
				for i, kind := range kinds(n) {
					for _, chunk := range chunks[i] {
						if err := kind.Merge(w.t.Context(), chunk); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
			time.Sleep(time.Second)
			n.Close() // a restart ends the grace period in which a restored secret is kept without counts
			n = w.startFull(Deps{Name: "new", DataDir: n.deps.DataDir})
			time.Sleep(2 * time.Minute)
			n.expectUsage("last", customers, customers)
			n.expectUsage("this", "9", "2")
		})
	}
}

func TestLeasedTokensAreNotBilled(t *testing.T) {
	inWorld(t, func(w *world) {
		nodes := w.lateInJanuary(1_000_000, false)
		sleepUntil(time.February, -500*time.Millisecond)
		var clients sync.WaitGroup
		for i := range 12 {
			clients.Go(func() { nodes[i%3].send("k", 50) })
		}
		clients.Wait()
		sleepUntil(time.February, -100*time.Millisecond)
		nodes[0].expectUsage("this", "k", "600")
		k, err := nodes[0].manager.Show(w.t.Context(), api.KeyRequest{Name: "api", Key: "k"})
		if a := k.Amounts[0]; err != nil || *a.Used != 600 || a.Most-a.Left <= 600 {
			t.Errorf("want 600 used, and more leased: %d, %+v, %v", *a.Used, a, err)
		}
		sleepUntil(time.February, time.Minute)
		nodes[0].expectUsage("last", "k", "600")
		nodes[0].expectUsage("this", "k", "0")
	})
}

func TestUsageAfterAResetThatLosesAMergeIsBilled(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits[0].Default.Amounts = []policy.Amount{{Units: 10, Calendar: calendar.Month}}
		nodes := w.bootstrap("a", "b", "c")
		nodes[0].send("k", 2)
		time.Sleep(time.Second)
		nodes[2].cut.Store(true)
		time.Sleep(5 * time.Second)
		nodes[0].change(api.KeyReset, api.KeyRequest{Key: "k"})
		nodes[0].send("k", 3)
		time.Sleep(time.Second)
		nodes[2].change(api.KeyReset, api.KeyRequest{Key: "k"})
		nodes[2].cut.Store(false)
		time.Sleep(time.Minute)
		nodes[1].expectUsage("this", "k", "5")
	})
}

func TestResetsAndNewLimitsDoNotLowerTheInvoice(t *testing.T) {
	inWorld(t, func(w *world) {
		nodes := w.lateInJanuary(10, false)
		for i, period := range []string{"", "month", "", "month"} {
			nodes[i%3].expect("before a reset", "k", 10)
			nodes[0].change(api.KeyReset, api.KeyRequest{Key: "k", Period: period})
			time.Sleep(2 * time.Second)
		}
		nodes[1].change(api.KeySet, api.KeyRequest{Key: "k", Limit: []string{"15/month"}})
		nodes[1].expect("with a new limit", "k", 15)
		nodes[2].expectUsage("this", "k", "55")
		w.restartAt(time.February, nodes)
		nodes[0].send("k", 3)
		nodes[0].change(api.KeyReset, api.KeyRequest{Key: "k"})
		nodes[2].expectUsage("last", "k", "55")
		nodes[2].expectUsage("this", "k", "3")

		w.restartAt(time.March, nodes)
		nodes[0].send("k", 4)
		w.restartAt(time.April, nodes)
		time.Sleep(70 * time.Second)
		if list, _ := nodes[0].manager.List("api", ""); len(list.Overrides) != 1 {
			t.Errorf("the reset has not ended: %v", list)
		}
		nodes[2].expectUsage("last", "k", "4")
	})
}

func TestUsageThatMayBeIncompleteSaysWhy(t *testing.T) {
	for why, fault := range map[string]func(w *world, nodes []fullNode){
		"no answer from c": func(_ *world, nodes []fullNode) {
			nodes[2].cut.Store(true)
			time.Sleep(10 * time.Second) // until the open streams are closed
		},
		"disk-1 in subak loss list": func(_ *world, nodes []fullNode) {
			nodes[0].driver.Report(durable.Gap{ID: "disk-1", Kind: durable.KeyCounts, Expires: durable.Forever})
			nodes[0].driver.Accept(nil)
		},
		"node.key_table was full": func(w *world, nodes []fullNode) {
			// More keys than all tables hold together overflow a table however the keys are hashed,
			// and even if no count is replicated before the tables grow.
			for i := range len(nodes)*w.shards + 1 {
				nodes[0].send(fmt.Sprint("new-", i), 1)
			}
			if countsDropped(nodes) == 0 {
				w.t.Fatal("no table has dropped a count")
			}
			w.shards *= 10
			w.join(nodes...)
			w.restartAt(time.January, nodes)
		},
		"the calendar": func(w *world, nodes []fullNode) {
			s := w.setting()
			s.Calendar.FirstDay = 15
			for _, n := range nodes {
				n.Apply(s)
			}
		},
	} {
		t.Run(why, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.shards = 50
				nodes := w.lateInJanuary(10, false)
				sendAsCustomers(nodes)
				nodes[0].expectUsage("this", `idle "quoted"`, "0 0?")
				fault(w, nodes)
				nodes[0].expectUsage("this", "idle", "0?", why)
			})
		})
	}
}

func TestAnExportListsOnlyTheTimesThatItMayLack(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2000, time.January, n, 0, 0, 0, 0, time.UTC) }
	const second = "2000-01-02T00:00:00Z/2000-01-03T00:00:00Z"
	for _, c := range []struct {
		name   string
		strict bool
		gaps   []durable.Gap
		want   string
	}{
		{"a crash", false, []durable.Gap{{Kind: durable.KeyCounts, From: day(2), To: day(3), Crash: true}}, second},
		{"a crash under a strict limit", true, []durable.Gap{{Kind: durable.KeyCounts, From: day(2), To: day(3), Crash: true}}, second},
		{"a loss under a strict limit", true, []durable.Gap{{Kind: durable.KeyCounts, From: day(2), To: day(3)}}, second},
		{"another kind of state", false, []durable.Gap{{Kind: "other", From: day(2), To: day(3)}}, ""},
		{"another month", false, []durable.Gap{{Kind: durable.KeyCounts, To: day(0)}}, ""},
		{"an unknown start, and overlapping losses", false, []durable.Gap{
			{Kind: durable.KeyCounts, To: day(3)},
			{Kind: durable.KeyCounts, From: day(2), To: day(4)},
			{Kind: durable.KeyCounts, From: day(8), To: day(9)},
		}, "2000-01-01T00:00:00Z/2000-01-04T00:00:00Z 2000-01-08T00:00:00Z/2000-01-09T00:00:00Z"},
	} {
		inWorld(t, func(w *world) {
			nodes := w.lateInJanuary(10, c.strict)
			n := nodes[0]
			n.send("k", 3)
			for i, g := range c.gaps {
				g.ID, g.Expires = fmt.Sprint("gap-", i), durable.Forever
				nodes[1].driver.Report(g) // another node than the one that exports
			}
			nodes[1].driver.Accept(nil)
			usage, err := n.manager.Usage(w.t.Context(), api.KeyUsageRequest{Name: "api", Keys: []string{"k"}})
			if got := api.FormatIntervals(usage.Missing); err != nil || got != c.want || usage.Keys[0].AtLeast != 3 || (usage.Incomplete() == 0) != (c.want == "") {
				t.Errorf("%s: got %q, %+v, %v; want 3 requests, and %q", c.name, got, usage, err, c.want)
			}
		})
	}
}

func countsDropped(nodes []fullNode) (dropped int64) {
	for _, n := range nodes {
		s, _ := n.Status()
		dropped += s.Evicted + s.Uncounted
	}
	return dropped
}
