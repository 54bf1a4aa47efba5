package overview

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/model/api"
)

func budgetCell(class, cause string, rate float64) Cell {
	return Cell{Subject: theBudget(), Class: class, Cause: cause, Refused: rate}
}

// with returns a copy of c after an edit.
func with(c Cell, edit func(*Cell)) Cell {
	edit(&c)
	return c
}

func shadowed(c Cell) Cell { return with(c, func(c *Cell) { c.Shadow = true }) }

func TestEachCauseIsExplainedWithWhatToDo(t *testing.T) {
	ofKey := func(fingerprint, cause string) Cell {
		return with(keyCell(fingerprint, "", 20), func(c *Cell) { c.Cause = cause })
	}
	ofListener := func(cause string) Cell {
		return Cell{Subject: Subject{api.OfListener, "web"}, Cause: cause, Refused: 20}
	}
	for _, c := range []struct {
		cell         Cell
		why, command string
	}{
		{budgetCell("free", CauseBlocked, 20), "tenant is blocked", "subak top api"},
		{budgetCell("free", "tenant-limit", 20), "its own limit", ""},
		{budgetCell("free", "fair-share", 20), "fair share", "subak top api"},
		{budgetCell("free", "allowance", 20), "allowance", "subak top api"},
		{budgetCell("free", "origin", 20), "origin", ""},
		{budgetCell("free", "of-a-later-release", 20), "of-a-later-release", "subak explain api free n2"},
		{ofKey("fp:1", "no-majority"), "too few nodes", ""},
		{ofKey("fp:1", "table-full"), "no space", ""},
		{ofKey("fp:1", CauseBlocked), "The key is blocked", "subak key show per-key fp:1"},
		{ofKey("", CauseBlocked), "These keys are blocked", "subak top per-key"},
		{ofKey("", CauseKeyLimit), "These keys are over", "subak top per-key"},
		{ofKey("fp:1", CauseKeyLimit), "only its fingerprint is shown", "subak key set per-key fp:1 NEW_AMOUNT --keep"},
		{ofListener("per_tenant"), "concurrency.per_tenant", ""},
		{ofListener("busy"), "503", ""},
	} {
		in := calm(2)
		in.refuse(2, c.cell)
		if got := Judge(*in).Refusals[0]; !strings.Contains(got.Why, c.why) || got.Command != c.command || got.Advice == "" {
			t.Errorf("%s of %s: got %q and %+v", c.cell.Cause, c.cell.Name, got.Why, got.Remedy)
		}
	}
}

func TestARowSaysWhoIsRefusedByWhichLimit(t *testing.T) {
	emptyKey := with(keyCell("fp:0", "", 20), func(c *Cell) { c.Key.Empty = true })
	inClass := func(class string, rate float64) Cell {
		return with(keyCell("fp:1", "shop.example", rate), func(c *Cell) { c.Class = class })
	}
	judgeEach(t, []scenario{
		{"a listener", func(in *Input) {
			in.refuse(2, Cell{Subject: Subject{api.OfListener, "api"}, Cause: "busy", Refused: 20})
		}, []string{"requests of listener api, at n2", "", "20/s|requests|n2|listener api|"}},
		{"a budget's only class needs no name", func(in *Input) {
			in.Status.Budgets[0].Classes = []api.Class{{Name: "default"}}
			in.flood(2, "default", 20)
		}, []string{"", "", "20/s|requests|n2|budget api (limit 40/s)|More requests arrive than the limit allows.|"}},
		{"a blocked tenant has no limit", func(in *Input) {
			in.Status.Budgets[0].Title, in.Status.Budgets[0].Blocked = "api/acme", true
			in.refuse(2, budgetCell("free", CauseBlocked, 20))
		}, []string{"ok", "", "|budget api/acme (blocked)|"}},
		{"a lowered limit", func(in *Input) {
			in.Status.Budgets[0].Adapt = &api.Adapt{Factor: 0.5, Rate: 20, Words: "the origin throttles"}
			in.refuse(2, budgetCell("free", "origin", 20))
		}, []string{"warn 20/s refused", "", "lowered|api: the origin throttles.|", "|budget api (lowered to 20/s)|"}},
		{"a flood that gossip cannot report in full", func(in *Input) {
			in.Status.Budgets[0].RefusesMore = true
			in.refuse(2, budgetCell("free", CauseClass, 20))
		}, []string{"", "", "More requests arrive than the limit allows."}},
		{"another budget's refusals are not this one's", func(in *Input) {
			in.flood(2, "free", 60)
			in.refuse(2, with(budgetCell("paid", CauseClass, 5), func(c *Cell) { c.Name = "other" }))
		}, []string{"", "", "refuses nothing of class paid", "class paid|n2|budget other|"}},
		{"tokens have their budget's period", func(in *Input) {
			in.Status.Budgets[0].Unit, in.Status.Budgets[0].PeriodSeconds = " tokens/s", 60
			in.refuse(2, with(budgetCell("free", CauseClass, 100), func(c *Cell) { c.Unit = " tokens/s" }))
		}, []string{"", "", "6,000 tokens/min|"}},
		{"requests to a budget of tokens", func(in *Input) {
			in.Status.Budgets[0].Unit = " tokens/s"
			in.flood(2, "free", 20)
		}, []string{"", "", "20/s|class free"}},
		{"tokens do not outweigh requests", func(in *Input) {
			in.refuse(2, with(budgetCell("free", CauseClass, 9000), func(c *Cell) { c.Unit, c.Offered = " tokens/s", 10_000 }))
			in.refuse(2, keyCell("fp:1", "", 1))
		}, []string{"", "", "key fp:1", "class free"}},
		{"small keys beside a large one", func(in *Input) {
			in.refuse(2, keyCell("fp:1", "shop.example", 100))
			in.refuse(2, keyCell("", "", 20))
		}, []string{"", "", "100/s|key shop.example|n2|key limit per-key (10/s each)|This key is over its own limit, which does not affect other keys.|", "20/s|other keys|"}},
		{"all classes of a key", func(in *Input) { in.refuse(2, inClass("cleared", 20)); in.refuse(2, inClass("uncleared", 30)) }, []string{
			"several keys of key limit per-key", "", "does not affect other keys.|", "does not affect other keys.|",
		}},
		{"the empty key in shadow mode", func(in *Input) { in.refuse(2, shadowed(emptyKey)) }, []string{
			"requests without a key of", "", "share one limit, and have used it up.|If browsers call",
		}},
		{"the empty key with a warning", func(in *Input) {
			in.refuse(2, emptyKey)
			in.at(2).EmptyKeys = []EmptyKey{{Limit: "per-key", Fingerprint: "fp:0", Key: "query k", Refused: 1}}
		}, []string{"", "", "1 of them was refused in the last 5 minutes.|Make the clients send the key", "|See the warning above.|"}},
		{"the empty key with an amount of its own", func(in *Input) { in.refuse(2, with(emptyKey, func(c *Cell) { c.Key.Listed = true })) }, []string{
			"", "", "|Do nothing if the amount of the empty key is right.|",
		}},
		{"a balancer of another limit", func(in *Input) {
			in.refuse(2, keyCell("fp:1", "192.0.2.8", 20))
			in.suspect(2, "192.0.2.7", false)
			in.at(2).Proxies[0].Limit = "other"
		}, []string{"", "", "shared-address|", "Is this address your own load balancer"}},
		{"a private balancer's own address", func(in *Input) {
			in.refuse(2, keyCell("fp:1", "10.0.0.5", 20))
			in.suspect(2, "10.0.0.5", true)
		}, []string{"", "", "load balancer"}},
		{"a missing part of another limit", func(in *Input) {
			in.idlePart("n5")
			in.Status.Keys.Conserved.Limits = []string{"other"}
			in.refuse(2, keyCell("fp:1", "", 20))
		}, []string{"", "", "missing|", "does not affect other keys"}},
	})
}

func TestTheHeadlineNamesTheLargestRefusalsAndWhereTheyAre(t *testing.T) {
	floodAt := func(rates ...float64) func(*Input) {
		return func(in *Input) {
			for i, rate := range rates {
				in.flood(1+i, "free", rate)
			}
		}
	}
	judgeEach(t, []scenario{
		{"one node above all", floodAt(95, 5), []string{"at n1 above all.", "", "|n1 95/s, n2 5/s|"}},
		{"three nodes alike", floodAt(20, 20, 20), []string{"at 3 nodes.", "", "|n1 20/s, n2 20/s, n3 20/s|"}},
		{"four nodes alike", floodAt(20, 20, 20, 20), []string{"at 4 nodes.", "", "|4 nodes|"}},
		{"one of four stands out", floodAt(10, 10, 10, 70), []string{"at 4 nodes.", "", "|n4 70/s, n1 10/s, n2 10/s and 1 more|"}},
		{"one of all five stands out", floodAt(1, 1, 1, 1, 96), []string{"at n5 above all.", "", "|n5 96/s,"}},
		{"no limit has half", func(in *Input) {
			in.flood(1, "free", 40)
			in.refuse(2, keyCell("fp:1", "", 30))
			in.refuse(3, Cell{Subject: Subject{api.OfListener, "web"}, Cause: "busy", Refused: 30})
		}, []string{"100/s refused (83 %): among others class free of budget api, at n1.", "", "", "", ""}},
		{"shadow mode is no part of it", func(in *Input) {
			in.flood(1, "free", 20)
			in.refuse(2, shadowed(budgetCell("paid", CauseClass, 500)))
			in.refuse(3, shadowed(keyCell("fp:1", "", 900)))
		}, []string{"warn 20/s refused (50 %): class free of budget api, at n1.", "", "(500/s)", "20/s", "(900/s)"}},
		{"refusals without a row", func(in *Input) { in.at(2).Requests.Refused = 20 }, []string{"20/s refused (50 %).$", ""}},
		{"a row without refusals", func(in *Input) { in.flood(2, "free", 0) }, []string{"ok Nothing is refused.$", ""}},
		{"everything is refused", func(in *Input) {
			in.Reports = []Report{{Node: "n1"}}
			in.flood(1, "free", 20)
		}, []string{"(100 %)", "this node admitted 0/s", ""}},
		{"nearly everything is refused", floodAt(100_000), []string{"(99 %)", "", ""}},
		{"a rate has no digits that only flicker", floodAt(71.4), []string{"warn 71/s refused", "", ""}},
		{"a rare refusal is not shown as none", floodAt(0.01), []string{"ok 0.1/s refused", "", ""}},
		{"the latest of several refusals", func(in *Input) {
			for node, seconds := range map[int]int{2: 280, 3: 180, 4: 240} {
				in.at(node).Latest, in.at(node).LatestSeconds = Subject{api.OfKeyLimit, fmt.Sprint("l", node)}, seconds
			}
		}, []string{"", "The last refusals were 3 min ago, by key limit l3."}},
		{"earlier refusals give way to present ones", func(in *Input) {
			in.flood(1, "free", 20)
			in.at(4).Latest = theBudget()
		}, []string{"", "and refused 20/s.$", ""}},
		{"no earlier refusals", func(*Input) {}, []string{"", "and refused 0/s.$"}},
	})
}

func TestTheRowsAddUpToWhatTheNodesRefuseInAnyOrderOfTheReports(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := calm(12)
		var total float64
		for range rapid.IntRange(1, 40).Draw(t, "cells") {
			rate := float64(rapid.IntRange(1, 50).Draw(t, "rate"))
			c := keyCell(fmt.Sprint("fp:", rapid.IntRange(1, 30).Draw(t, "key")), "", rate)
			if rapid.Bool().Draw(t, "of the budget") {
				c = budgetCell(rapid.SampledFrom([]string{"paid", "free"}).Draw(t, "class"), CauseClass, rate)
			}
			in.refuse(rapid.IntRange(1, 12).Draw(t, "node"), c)
			total += rate
		}
		o := Judge(*in)
		var sum float64
		for _, r := range o.Refusals {
			sum += r.Refused
			if len(r.Nodes) == 0 || len(r.Nodes) > rowNodesMax {
				t.Fatalf("a row names the nodes %v", r.Nodes)
			}
		}
		if sum != total || o.Requests.Refused != total || o.Omitted != "" {
			t.Fatalf("the nodes refuse %v/s:\n%s", total, textOf(o))
		}
		slices.Reverse(in.Reports)
		if other := Judge(*in); textOf(other) != textOf(o) {
			t.Fatalf("got\n%s\nand then\n%s", textOf(o), textOf(other))
		}
	})
}

// The level is ok for shadow mode, for a block, and for up to 1 % of the requests.
func TestOnlyUnwantedRefusalsOfOverOnePercentAreAWarning(t *testing.T) {
	ofThousand := func(cause string, rate float64) Cell {
		return with(budgetCell("free", cause, rate), func(c *Cell) { c.Offered = 1000 })
	}
	for _, c := range []struct {
		cells []Cell
		want  api.Level
	}{
		{[]Cell{ofThousand(CauseClass, 10)}, api.LevelOK},
		{[]Cell{ofThousand(CauseClass, 11)}, api.LevelWarn},
		{[]Cell{ofThousand(CauseClass, 6), ofThousand("fair-share", 6)}, api.LevelWarn}, // of the same thousand
		{[]Cell{ofThousand(CauseBlocked, 500)}, api.LevelOK},
		{[]Cell{shadowed(ofThousand(CauseClass, 500))}, api.LevelOK},
	} {
		in := calm(1)
		in.at(1).Cells = c.cells
		if o := Judge(*in); o.Level != c.want || o.Refusals[0].Level != c.want {
			t.Errorf("%+v: got %s and %s, want %s", c.cells, o.Level, o.Refusals[0].Level, c.want)
		}
	}
}

func TestAnExplanationAtOneNodePointsToTheOthersThatRefuseItsClass(t *testing.T) {
	in := calm(3)
	in.flood(1, "paid", 90)
	in.flood(2, "free", 60)
	in.refuse(3, with(budgetCell("paid", CauseClass, 500), func(c *Cell) { c.Name, c.Shadow = "trial", true }))
	for _, c := range []struct{ budget, class, node, want string }{
		{"api", "free", "n1", "the cluster refuses 60/s of this class, at n2. To see why: subak explain api free n2"},
		{"api", "free", "n2", ""},
		{"api", "paid", "n1", ""},
		{"trial", "paid", "n1", "the cluster would refuse 500/s of this class, at n3"},
	} {
		if got := Elsewhere(*in, c.budget, c.class, c.node); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestARoundedRateKeepsFourDigits(t *testing.T) {
	for x, want := range map[float64]float64{0: 0, -1e-12: 0, 0.000123456: 0.0001235, 12.3456: 12.35, 1234.56: 1235, 123456.7: 123457} {
		if got := Round(x); got != want {
			t.Errorf("%v: got %v, want %v", x, got, want)
		}
	}
}

func TestAChartAddsTheNodesIntervalsOfEqualAge(t *testing.T) {
	in := calm(3)
	in.at(1).Series = Series{Admitted: []float64{1, 2}}
	in.at(2).Series = Series{Admitted: []float64{10}, Refused: []float64{5, 0, 7}}
	in.Status.Budgets[0].PeriodSeconds = 60
	c := ChartOf(*in, theBudget())
	if !slices.Equal(c.Admitted, []float64{11, 2, 0}) || !slices.Equal(c.Refused, []float64{5, 0, 7}) || c.PeriodSeconds != 60 || c.Title != "Budget api, over all nodes" {
		t.Errorf("got %+v", c)
	}
	in.Status.Uptime, in.Missing = time.Hour.Seconds(), []string{"n4"}
	c = ChartOf(*in, Subject{api.OfKeyLimit, "api"})
	if shown := time.Duration(len(c.Admitted)*c.StepSeconds) * time.Second; shown != 5*time.Minute || len(c.Refused) != len(c.Admitted) {
		t.Errorf("after an hour, the chart has %v", shown)
	}
	if c.Title != "Key limit api, over all keys and nodes that answer" {
		t.Errorf("got the title %q", c.Title)
	}
	if c := ChartOf(*in, Subject{}); c != nil {
		t.Errorf("without a limit: got %+v", c)
	}
}

func TestTheChartShowsTheLimitThatRefusesMostOrElseTheLastOrElseTheFirst(t *testing.T) {
	keyLimits := &api.KeyCounter{Limits: []api.KeyLimitCount{{Name: "first"}}}
	for _, c := range []struct {
		name string
		edit func(*Input)
		want string
	}{
		{"no limits", func(in *Input) { in.Status.Budgets, in.Status.Keys = nil, &api.KeyCounter{} }, ""},
		{"only key limits", func(in *Input) { in.Status.Budgets, in.Status.Keys = nil, keyLimits }, "first"},
		{"no refusals", func(in *Input) { in.Status.Keys = keyLimits }, "api"},
		{"earlier refusals", func(in *Input) { in.at(2).Latest = Subject{api.OfKeyLimit, "last"} }, "last"},
		{"present refusals", func(in *Input) { in.at(2).Latest = theBudget(); in.refuse(1, keyCell("fp:1", "", 20)) }, "per-key"},
		{"shadow mode", func(in *Input) { in.refuse(1, shadowed(keyCell("fp:1", "", 20))) }, "per-key"},
		{"a rare refusal", func(in *Input) { in.refuse(1, keyCell("fp:1", "", 0.01)) }, "api"},
		{"a listener has no chart", func(in *Input) { in.refuse(1, Cell{Subject: Subject{api.OfListener, "web"}, Refused: 20}) }, "api"},
	} {
		in := calm(2)
		c.edit(in)
		if got := Focus(*in, Subject{api.OfBudget, "calm"}); got.Name != c.want {
			t.Errorf("%s: got %v, want %q", c.name, got, c.want)
		}
	}
}

func TestTheRecentLossOfANodeExplainsOnlyTheRefusalsThatItCanCause(t *testing.T) {
	const blamesLoss, blamesKey = "which can refuse a key below its limit", "over its own limit"
	afterLoss := func(conserved string, refusedAt int, lost ...string) func(*Input) {
		return func(in *Input) {
			limits := []api.KeyLimitCount{{Name: "per-key"}, {Name: "other"}}
			for i := range limits {
				limits[i].Conserved = limits[i].Name == conserved
			}
			in.Status.Keys = &api.KeyCounter{Members: 5, RecentlyLost: lost, Limits: limits}
			in.refuse(refusedAt, keyCell("fp:1", "", 20))
		}
	}
	judgeEach(t, []scenario{
		{"a conserved limit", afterLoss("per-key", 2, "n5"), []string{"", "", blamesLoss}},
		{"a conserved limit without a loss", afterLoss("per-key", 2), []string{"", "", blamesKey}},
		{"another limit", afterLoss("other", 2, "n5"), []string{"", "", blamesKey}},
		{"another limit at the lost node", afterLoss("other", 5, "n5"), []string{"", "", blamesLoss}},
		{"at this node, which has lost one peer", afterLoss("other", 1, "n5"), []string{"", "", blamesKey}},
		{"at this node, which has lost most peers", afterLoss("other", 1, "n3", "n4", "n5"), []string{"", "", blamesLoss}},
		{"at a peer that it has not lost", afterLoss("other", 2, "n3", "n4", "n5"), []string{"", "", blamesKey}},
	})
}

func TestTheGapOfAChartBeginsWhenANodeFellSilent(t *testing.T) {
	in := calm(3)
	in.kill()
	in.Status.Uptime, in.Status.Members[2].AgeMillis = time.Hour.Seconds(), 42_000
	in.Presences = []Presence{{Node: "n2", FirstAgo: time.Hour}, {Node: "n3", FirstAgo: time.Hour, LastAgo: time.Second}} // gossip still suspects n3
	if gap := ChartOf(*in, theBudget()).Gap; gap == nil || *gap != (api.ChartGap{Age: 21, Words: "Partial: lacks n3"}) {
		t.Errorf("got %+v", gap)
	}
}
