package overview

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/migrate/journal"
	"github.com/subak-io/subak/internal/model/api"
)

func noon() time.Time { return time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC) }

func theBudget() Subject { return Subject{api.OfBudget, "api"} }

// calm returns the input of n1 in a cluster whose nodes n1, n2, ... each admit 4/s.
func calm(nodes int) *Input {
	in := &Input{Status: &api.Status{Time: noon(), Node: "n1", Ready: true, Epoch: api.Epoch{Active: true}, Budgets: []api.Budget{
		{Name: "api", Unit: "/s", Limit: 40, SumShare: 40, Classes: []api.Class{{Name: "paid"}, {Name: "free"}}},
	}}}
	for i := range nodes {
		name := fmt.Sprint("n", i+1)
		in.Status.Members = append(in.Status.Members, api.Member{Name: name, Listed: true, Live: true, Self: i == 0})
		in.Reports = append(in.Reports, Report{Node: name, Requests: api.Rates{Admitted: 4}})
	}
	return in
}

func (in *Input) at(node int) *Report { return &in.Reports[node-1] }

func (in *Input) refuse(node int, c Cell) {
	if c.Offered == 0 {
		c.Offered = c.Refused + 4
	}
	r := in.at(node)
	r.Cells = append(r.Cells, c)
	if !c.Shadow && c.Unit == "" {
		r.Requests.Refused += c.Refused
	}
}

func (in *Input) flood(node int, class string, rate float64) {
	in.refuse(node, Cell{Subject: theBudget(), Class: class, Cause: CauseClass, Refused: rate})
	in.Status.Budgets[0].SumRefused = 100
}

func keyCell(fingerprint, text string, rate float64) Cell {
	return Cell{Subject: Subject{api.OfKeyLimit, "per-key"}, Key: Key{Fingerprint: fingerprint, Text: text}, Cause: CauseKeyLimit, Allowed: "10/s each", Refused: rate}
}

// kill makes the last node absent, with all the symptoms that this has.
func (in *Input) kill() {
	s, last := in.Status, len(in.Reports)-1
	name := in.Reports[last].Node
	in.Reports, in.Missing = in.Reports[:last], []string{name}
	s.Members[last].Live, s.Members[last].Note = false, api.DownWords
	for i := range s.Budgets {
		idle := api.Idle{Rate: 8, Cause: api.CauseDown, Nodes: []string{name}, Since: noon()}
		idle.Describe("/s", noon())
		s.Budgets[i].Idle = []api.Idle{idle}
	}
	for i := range in.Reports {
		in.Reports[i].Health.Alarms = []Alarm{{Kind: api.AlarmUnreachable, Unreachable: []string{name}, Words: "they cannot reach " + name}}
	}
}

func (in *Input) idlePart(node string) {
	nodes := []string{node}
	in.Status.Keys = &api.KeyCounter{Conserved: &api.IdleParts{Limits: []string{"per-key"}, Part: 0.2, Nodes: nodes, Remedy: api.Forget(nodes)}}
}

func (in *Input) change(ago time.Duration, line, undo string) {
	c := api.PastChange{Time: noon().Add(-ago), Node: "n2", By: "reload of the file", Changes: []string{line}, Undo: []string{undo}}
	c.Effects = journal.Effects(c.Changes, c.Undo)
	in.History = append(in.History, c)
}

func (in *Input) typedChange(ago time.Duration, e api.SettingEffect) {
	effects := &api.Effects{Limits: []api.LimitEffects{{Kind: api.OfBudget, Name: "api", Lines: []string{"some words"}, Settings: []api.SettingEffect{e}}}}
	in.History = append(in.History, api.PastChange{Time: noon().Add(-ago), Node: "n2", By: api.ByLimitCommand, Undo: []string{"undo"}, Effects: effects})
}

func (in *Input) fault(node int, f fault.Fault) {
	in.at(node).Health = HealthOf(&api.Status{Ready: true, Alarms: api.AlarmOf(api.AlarmBackend, f)}).Shortened()
}

func (in *Input) suspect(node int, address string, private bool) {
	in.at(node).Proxies = []Proxy{{netip.MustParseAddr(address), private, "per-key", fault.New("it forwards").WithFix("trust it")}}
}

func (in *Input) alarm(node int, kind api.AlarmKind, peer, words string) {
	in.at(node).Health.Alarms = append(in.at(node).Health.Alarms, Alarm{Kind: kind, Peer: peer, Words: words, Fault: faultOf(words)})
}

func (in *Input) reload(node int, faults ...fault.Fault) {
	s := &api.Status{Ready: true}
	s.Reload.Add(faults...)
	in.at(node).Health = HealthOf(s).Shortened()
}

// faultOf separates the fix from a message.
func faultOf(words string) (f fault.Fault) {
	f.What, f.Fix, _ = strings.Cut(words, "; fix: ")
	return f
}

// textOf has a line for each part of an overview.
func textOf(o api.Overview) string {
	lines := []string{fmt.Sprint(o.Level, " ", o.Headline), o.Totals}
	for _, p := range o.Problems {
		lines = append(lines, strings.Join([]string{p.Kind, p.Words, p.Advice, p.Command}, "|"))
	}
	for _, r := range o.Refusals {
		lines = append(lines, strings.Join([]string{r.Rate, r.Who, r.Where, r.Limit, r.Why, r.Advice, r.Command}, "|"))
	}
	if c := o.Change; c != nil {
		lines = append(lines, strings.Join([]string{"change", c.Words, c.Advice, c.Command}, "|"))
	}
	return strings.Join(lines, "\n")
}

// scenario is a change to a calm cluster of five nodes.
type scenario struct {
	name string
	edit func(*Input)
	// want has a part of each line of [textOf], so that a line too many fails too.
	want []string
}

func judgeEach(t *testing.T, scenarios []scenario) {
	t.Helper()
	for _, c := range scenarios {
		t.Run(c.name, func(t *testing.T) {
			in := calm(5)
			c.edit(in)
			wantLines(t, Judge(*in), c.want)
		})
	}
}

// wantLines takes a "$" at the end of a part for the end of its line.
func wantLines(t *testing.T, o api.Overview, parts []string) {
	t.Helper()
	got := textOf(o)
	lines := strings.Split(got, "\n")
	if len(lines) != len(parts) {
		t.Fatalf("want %d lines:\n%s", len(parts), got)
	}
	for i, want := range parts {
		if !strings.Contains(lines[i]+"$", want) {
			t.Errorf("got  %s\nwant %s", lines[i], want)
		}
	}
}

func TestJudge(t *testing.T) {
	judgeEach(t, []scenario{
		{"calm", func(*Input) {}, []string{"ok Nothing is refused.", "In the last 10 s, the 5 nodes together admitted 20/s and refused 0/s."}},
		{"a flood elsewhere", func(in *Input) { in.flood(4, "free", 60) }, []string{
			"warn 60/s refused (75 %): class free of budget api, at n4.", "refused 60/s",
			"60/s|class free|n4|budget api (limit 40/s)|More requests arrive than the limit allows. This budget refuses nothing of class paid.|Do nothing if the limit is right. If the backend can take more:|subak limit api NEW_RATE",
		}},
		{"a flood at two nodes", func(in *Input) { in.flood(4, "free", 60); in.flood(2, "free", 20) }, []string{"at n4 and n2.", "", "80/s|class free|n4 60/s, n2 20/s|"}},
		{"a flood that has ended", func(in *Input) { in.at(4).Latest, in.at(4).LatestSeconds = theBudget(), 40 }, []string{"ok Nothing", "The last refusals were 40 s ago, by budget api."}},
		{"a few refusals are counted, but no trouble", func(in *Input) {
			in.refuse(2, Cell{Subject: theBudget(), Class: "free", Cause: CauseClass, Refused: 0.125, Offered: 30})
		}, []string{"ok 0.1/s refused (under 1 %)", "", "The limit is not used up now"}},
		{"a key", func(in *Input) { in.refuse(2, keyCell("fp:1", "", 20)) }, []string{
			"warn 20/s refused (50 %): key fp:1 of key limit per-key, at n2.", "", "|subak key set per-key fp:1 NEW_AMOUNT --keep",
		}},
		{"a key and a budget", func(in *Input) { in.refuse(2, keyCell("fp:1", "10.0.0.1", 20)); in.flood(4, "free", 60) }, []string{
			"80/s refused (80 %): mostly class free", "", "60/s|class free", "20/s|key 10.0.0.1|n2|key limit per-key (10/s each)",
		}},
		{"a dead node's part of a conserved limit", func(in *Input) {
			in.Status.Budgets = nil
			in.kill()
			in.idlePart("n5")
			in.refuse(2, keyCell("fp:1", "shop.example", 20))
		}, []string{
			"bad n5 is unreachable", "", "missing|n5 is unreachable, so 20 % of what each key has left under key limit per-key is out of reach.|Start n5, or check the network: " +
				"a node that is only cut off still serves its own part, and must not be forgotten. If permanently gone:|subak forget n5", "of which 20 % is out of reach",
		}},
		{"and of a budget", func(in *Input) { in.kill(); in.idlePart("n5") }, []string{"bad", "", "budget api is out of reach. Also, 20 % of what each key has left"}},
		{"a node without UDP", func(in *Input) { in.idlePart("n5") }, []string{"bad n5 gossips but shares no key counts", "", "Open UDP"}},
		{"many keys", func(in *Input) {
			for i := range 20 {
				in.refuse(1+i%5, keyCell(fmt.Sprint("fp:", i), "", 1))
			}
		}, []string{"various keys of key limit per-key, at all 5 nodes", "", "20/s|various keys|all 5 nodes|"}},
		{"a small key beside a large one", func(in *Input) {
			large := keyCell("fp:1", "shop.example", 900)
			large.Class = "uncleared"
			in.refuse(2, large)
			in.refuse(2, keyCell("fp:2", "blog.example", 30))
		}, []string{"mostly key shop.example (class uncleared)", "", "Its other classes are served.", "30/s|key blog.example|"}},
		{"a blocked key", func(in *Input) {
			blocked := keyCell("fp:1", "", 20)
			blocked.Cause = CauseBlocked
			in.refuse(2, blocked)
		}, []string{"ok 20/s refused", "", "The key is blocked."}},
		{"names stay text", func(in *Input) {
			hostile := keyCell("fp:1", "a\x1b[2J\n\u202e"+strings.Repeat("b", 1000), 20)
			hostile.Name = "x'; rm"
			in.refuse(2, hostile)
		}, []string{"key a□[2J□□" + strings.Repeat("b", 17) + "…" + strings.Repeat("b", 23) + " of", "", `subak key set 'x'\''; rm' fp:1`}},
		{"shadow mode", func(in *Input) {
			in.refuse(4, Cell{Subject: theBudget(), Class: "free", Cause: CauseClass, Refused: 60, Shadow: true})
		}, []string{"ok Nothing is refused, but without shadow mode 60/s would be: class free", "refused 0/s", "(60/s)|class free|n4|budget api (limit 40/s)|Shadow mode admits"}},
		{"only tokens are counted", func(in *Input) {
			in.Status.Budgets[0].Unit = " tokens/s"
			in.refuse(4, Cell{Subject: theBudget(), Class: "free", Cause: CauseClass, Refused: 900, Unit: " tokens/s"})
		}, []string{"warn 900 tokens/s refused: class free", "", "900 tokens/s|"}},
		{"paused connections", func(in *Input) { in.flood(4, "free", 60); in.at(4).Health.Paused = 7 }, []string{"warn At least 60/s refused", "", "paused|n4 has paused 7 connections", "60/s"}},
		{"proxies repeat refusals", func(in *Input) { in.refuse(2, keyCell("fp:1", "", 1)); in.at(2).ProxiesRepeat = true }, []string{"At least 1/s refused", "which is not counted", "1/s"}},
		{"a dead node", (*Input).kill, []string{
			"bad n5 is unreachable. Nothing is refused at the nodes that answer.", "4 of the 5 nodes admitted 16/s and refused 0/s. No figures from n5.",
			"missing|n5 is unreachable since 12:00 UTC, so 8/s of the 40/s of budget api is out of reach.|Start n5, or check the network: a node that is only cut off still serves its own part, and must not be forgotten. If permanently gone:|subak forget n5",
		}},
		{"a dead node causes refusals", func(in *Input) { in.flood(2, "free", 4); in.kill(); in.Status.Budgets[0].SumRefused = 36 }, []string{
			"bad n5 is unreachable. 4/s refused", "", "missing|", "a part of it is missing",
		}},
		{"many absent nodes", func(in *Input) {
			idle := api.Idle{Rate: 30, Cause: api.CauseUnheard, Nodes: strings.Fields("a b c d e f")}
			idle.Describe("/s", noon())
			in.Status.Budgets[0].Idle = []api.Idle{idle}
		}, []string{"bad 6 nodes are missing.", "", "a, b, c, d, e, f are missing since"}},
		{"a dead node without budgets", func(in *Input) { in.Status.Budgets = nil; in.kill() }, []string{"bad n5 is unreachable.", "", "missing|n5 is unreachable.|"}},
		{"two peers cannot reach each other", func(in *Input) {
			in.at(2).Health.Alarms = []Alarm{{Kind: api.AlarmUnreachable, Unreachable: []string{"n3"}}}
		}, []string{"bad n2 cannot reach n3.", "", "subak doctor"}},
		{"the fix is a question", func(in *Input) {
			in.reload(2, fault.New("the reload at 11:59 UTC failed").WithID("failed"), faultOf("n2.yaml:6: bad; fix: did you mean limit?").WithID("bad"))
		}, []string{"bad The file is not in force at n2.", "", "reload|At n2: the reload at 11:59 UTC failed. n2.yaml:6: bad.|Fix: did you mean limit? Correct the file at n2, and reload it with SIGHUP. To check it first:|subak config check FILE"}},
		{"the same reload fails twice", func(in *Input) {
			in.reload(4, fault.New("the reload at 11:58 UTC failed").WithID("failed"), faultOf("n4.yaml:6: bad; fix: write a unit").WithID("bad"))
			in.reload(2, fault.New("the reload at 11:59 UTC failed").WithID("failed"), faultOf("n2.yaml:6: bad; fix: write a unit").WithID("bad"))
		}, []string{"bad The file is not in force at n2, n4.", "", "reload|At n2, n4: the reload at 11:59 UTC failed. n2.yaml:6: bad.|Fix: write a unit. Correct the file at n2, n4, and reload it with SIGHUP. To check it first:|subak config check FILE"}},
		{"a reload with its own command", func(in *Input) {
			in.reload(4, fault.Fault{What: "they are older", Fix: "update the file, or go back to it", Command: "subak apply -f f.yaml --revert"})
		}, []string{"", "", "reload|At n4: they are older.|Update the file, or go back to it:|subak apply -f f.yaml --revert"}},
		{"a disk alarms every node", func(in *Input) {
			for _, node := range []int{1, 2, 4, 5} {
				in.alarm(node, api.AlarmDisk, "n3", "the disk of n3 is full; fix: free it")
			}
			in.alarm(3, api.AlarmDisk, "", "cannot save")
		}, []string{`bad Alarm "disk" at n3.`, "", "alarm|At n3: the disk of n3 is full.|Fix: free it.|"}},
		{"a wrong clock blames all others", func(in *Input) {
			for _, node := range []int{2, 3, 4, 5} {
				in.alarm(1, api.AlarmClock, fmt.Sprint("n", node), "its clock is slow")
				in.alarm(node, api.AlarmClock, "n1", "the clock of n1 is fast")
			}
		}, []string{`Alarm "clock" at n1.`, "", "the clock of n1 is fast"}},
		{"a frozen node", func(in *Input) {
			in.at(2).Health.Frozen = true
			in.Status.Budgets[0].Idle = []api.Idle{{Cause: api.CauseWithheld, Nodes: []string{"n2"}}}
		}, []string{"warn n2 is frozen.", "", "|subak unfreeze"}},
		{"faults come before warnings", func(in *Input) {
			in.at(1).Health.NeedRestart, in.at(5).Health = []string{"gossip.tick"}, NotReady(fault.New("leaving"))
		}, []string{"bad n5 is not ready, and 1 more problem.", "", "unready|n5 is not ready: leaving.", "restart|At n1"}},
		{"over budget", func(in *Input) { in.Status.Budgets[0].SumShare = 41 }, []string{"bad Over budget: api.", "", "broken|"}},
		{"a mistyped limit", func(in *Input) {
			in.Status.Budgets[0].Limit, in.Status.Budgets[0].SumShare, in.Status.Budgets[0].PeriodSeconds = 40.0/60, 0, 60
			in.flood(4, "free", 20)
			in.flood(2, "paid", 20)
			in.change(time.Minute, "budget other: limit 9/s -> 1/s", "subak limit other 9/s")
			in.change(3*time.Minute, "budget api: limit 40/s -> 40/min", "subak limit api 40/s")
		}, []string{
			"bad 2,400/min refused (67 %): classes free, paid of budget api, at n2 and n4, after a recent change.", "", "(limit 40/min)", "The recent change below may be the cause.|",
			"change|3 min ago, by reload of the file at n2: budget api: limit 40/s -> 40/min.|If that was a mistake, correct the value where it came from. To undo it at once:|subak limit api 40/s",
		}},
		{"a raise is not blamed, nor what it has undone", func(in *Input) {
			in.flood(4, "free", 60)
			in.change(time.Minute, "budget api: limit 40/min -> 40/s", "subak limit api 40/min")
			in.change(3*time.Minute, "budget api: limit 40/s -> 40/min", "subak limit api 40/s")
		}, []string{"warn", "", "60/s"}},
		{"last night's change is shown, but not blamed", func(in *Input) {
			in.refuse(2, keyCell("fp:1", "", 20))
			in.change(9*time.Hour, "key limit per-key: limit 10/s and 5000/day -> 20/s and 50/day", "deploy the previous version")
		}, []string{"warn 20/s refused (50 %): key fp:1 of key limit per-key, at n2.", "", "key set", "20/s and 50/day.|If that was a mistake, deploy the previous version.|"}},
		{"a longer burst is not blamed", func(in *Input) {
			in.flood(4, "free", 60)
			in.change(time.Minute, "budget api: burst 1s -> 5s", "subak apply -f PREVIOUS_FILE --revert")
		}, []string{"warn", "", "60/s"}},
		{"a longer burst hides no mistake before it", func(in *Input) {
			in.flood(4, "free", 60)
			in.typedChange(time.Minute, api.SettingEffect{Setting: "burst"})
			in.typedChange(3*time.Minute, api.SettingEffect{Setting: "limit", Tightens: true})
		}, []string{"bad", "", "60/s", "change|3 min ago, by subak limit at n2: some words.|If that was a mistake, undo it:|undo"}},
		{"a value that was replaced is not blamed", func(in *Input) {
			in.flood(4, "free", 60)
			in.typedChange(time.Minute, api.SettingEffect{Setting: "limit"})
			in.typedChange(3*time.Minute, api.SettingEffect{Setting: "limit", Tightens: true})
		}, []string{"warn", "", "60/s"}},
		{"a change against another class is not blamed", func(in *Input) {
			in.flood(4, "free", 60)
			in.typedChange(time.Minute, api.SettingEffect{Setting: "reserve of paid", Tightens: true, Only: "paid"})
		}, []string{"warn", "", "60/s"}},
		{"problems that differ in a digit stay apart", func(in *Input) {
			in.fault(2, fault.New("backend b1 is down").WithFix("start it"))
			in.fault(3, fault.New("backend b2 is down").WithFix("start it"))
		}, []string{"and 1 more problem", "", "At n2: backend b1 is down.|Fix: start it.", "At n3: backend b2"}},
		{"a user's text is not taken for advice", func(in *Input) {
			in.fault(2, fault.New("backend a; fix: subak b is down").WithFix("start it"))
		}, []string{"", "", "At n2: backend a; fix: subak b is down.|Fix: start it.|"}},
		{"one problem in different words", func(in *Input) {
			in.fault(2, fault.New("backend b takes only 12/s").WithFix("repair it").WithID("slow"))
			in.fault(3, fault.New("backend b takes only a few").WithFix("repair it").WithID("slow"))
		}, []string{`Alarm "backend" at n2, n3.`, "", "At n2, n3: backend b takes only 12/s.|Fix: repair it."}},
		{"the empty key was refused", func(in *Input) {
			in.at(2).EmptyKeys = []EmptyKey{{Limit: "per-key", Key: "header X-Key", Refused: 3}}
			in.at(3).EmptyKeys = []EmptyKey{{Limit: "per-key", Key: "header X-Key", Refused: 4, MaybePreflights: true}}
		}, []string{"warn The empty key of key limit per-key was recently refused. Nothing is refused now.", "", "7 of them were refused in the last 5 minutes.|If browsers"}},
		{"a public balancer, and another address of it", func(in *Input) {
			in.refuse(2, keyCell("fp:1", "192.0.2.8", 20))
			in.suspect(2, "192.0.2.7", false)
		}, []string{"warn", "", "shared-address|At n2: it forwards.|Trust it.", "Is this address your own load balancer or CDN?"}},
		{"a private balancer has its alarm, and each refused address the question", func(in *Input) {
			in.refuse(2, keyCell("fp:1", "shop.example,10.0.0.0/24", 30))
			in.refuse(2, keyCell("fp:2", "shop.example,/a", 20))
			in.suspect(2, "10.0.0.5", true)
		}, []string{"warn", "", "share one limit.|If so, follow docs/reference/frontends.md#behind-a-load-balancer. Listing any other address there lets it escape the limit.", "does not affect other keys.|Do nothing"}},
		{"many addresses of a CDN", func(in *Input) {
			for i := range 20 {
				in.refuse(2, keyCell(fmt.Sprint("fp:", i), fmt.Sprint("192.0.2.", i), 20))
			}
		}, []string{"", "", "Is one of these addresses your own load balancer or CDN?"}},
		{"a change without refusals", func(in *Input) { in.change(time.Minute, "budget api: limit 50/s -> 40/s", "subak limit api 50/s") }, []string{"ok", ""}},
	})
}

func TestARequestCountsOnce(t *testing.T) {
	for _, c := range []struct {
		name    string
		arrived float64
		limits  [][2]float64
		want    string
	}{
		{"two budgets of the same requests", 100, [][2]float64{{40, 60}, {40, 60}}, "{40 60}"},
		{"two budgets of different requests", 100, [][2]float64{{40, 30}, {10, 20}}, "{50 50}"},
		{"a key limit before a budget", 100, [][2]float64{{40, 25}, {40, 35}}, "{40 60}"},
		{"one budget for all, and one for each route", 100, [][2]float64{{40, 50}, {30, 20}, {10, 0}}, "{40 60}"},
		{"requests that no limit sees", 500, [][2]float64{{40, 60}}, "{40 60}"},
		{"a queue that empties", 0, [][2]float64{{40, 5}}, "{40 5}"},
	} {
		var limits []api.Rates
		for _, l := range c.limits {
			limits = append(limits, api.Rates{Admitted: l[0], Refused: l[1]})
		}
		if got := fmt.Sprint(CountOnce(c.arrived, limits)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestTheChartStaysWithItsLimitUnlessAnotherIsClearlyWorse(t *testing.T) {
	for rate, want := range map[float64]string{90: "api", 150: "per-key"} {
		in := calm(2)
		in.flood(1, "free", 60)
		in.refuse(2, keyCell("fp:1", "", rate))
		if got := Focus(*in, theBudget()); got.Name != want {
			t.Errorf("with %v/s of the key, got %v, want %s", rate, got, want)
		}
	}
}

func TestTheOverviewOfAHugeClusterInTroubleIsSmall(t *testing.T) {
	in := calm(300)
	for node := 1; node <= 300; node++ {
		for i := range CellsMax {
			in.refuse(node, Cell{Subject: Subject{api.OfBudget, fmt.Sprint("b", (node+i)%100)}, Class: "default", Cause: CauseClass, Refused: float64(node)})
		}
		in.alarm(node, api.AlarmRule, "", strings.Repeat("x", node))
		for range Steps {
			in.at(node).Series.Admitted = append(in.at(node).Series.Admitted, 1234.5)
		}
	}
	if text, _ := json.Marshal(in.at(300)); len(text) > 4<<10 {
		t.Errorf("one node's report has %d bytes", len(text))
	}
	o := Judge(*in)
	o.Chart = ChartOf(*in, theBudget())
	text, err := json.Marshal(o)
	t.Logf("%d bytes", len(text))
	if err != nil || len(text) > 16<<10 || o.Omitted == "" {
		t.Errorf("%v, %d bytes:\n%s", err, len(text), textOf(o))
	}
}

func TestTheJSONOfAStatusGivesAllItsProblems(t *testing.T) {
	in := calm(3)
	in.kill()
	s := in.Status
	ifGone := api.Forget([]string{"n3"}).Line()
	s.Ready, s.Alarms = false, api.AlarmOf(api.AlarmDisk, fault.New("it is full").WithFix("free it"))
	s.SetReadiness(fault.Fault{What: "fenced.", IfGone: ifGone})
	s.Reload.Add(fault.New("it failed"), fault.New("f.yaml:3: bad").WithFix("correct it"))
	s.Membership = &api.Membership{Faults: []fault.Fault{{What: "no majority.", IfGone: ifGone}}}
	s.Membership.Words = append([]string{"automatic"}, fault.Strings(s.Membership.Faults)...)
	text, _ := json.Marshal(s)
	var decoded api.Status
	if err := json.Unmarshal(text, &decoded); err != nil {
		t.Fatal(err)
	}
	first := []string{"bad n3 is unreachable, and 4 more problems.", "only the view of n1", "8/s of the 40/s of budget api is out of reach.|Start n3"}
	wantLines(t, OfStatus(s), append(first, "f.yaml:3: bad.|Fix: correct it.", "it is full.|Fix: free it.", "no majority.|", "fenced.|"))
	wantLines(t, OfStatus(&decoded), append(first, "f.yaml:3: bad; fix: correct it.|", "it is full; fix: free it.|", "no majority. ", "fenced.|"))
	if got := textOf(OfStatus(s)); strings.Count(got, "subak forget") != 1 {
		t.Errorf("want one command to forget in\n%s", got)
	}
}
