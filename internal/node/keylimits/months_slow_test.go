//go:build slow

package keylimits

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/api"
)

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
