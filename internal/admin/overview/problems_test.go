package overview

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

func idleOf(cause api.Cause, nodes ...string) []api.Idle {
	idle := api.Idle{Rate: 8, Cause: cause, Nodes: nodes, Since: noon()}
	idle.Describe("/s", noon())
	return []api.Idle{idle}
}

func (in *Input) addBudgets(n int) {
	for i := range n {
		in.Status.Budgets = append(in.Status.Budgets, api.Budget{Name: fmt.Sprint("b", i), Unit: "/s", Limit: 40})
	}
}

// absent makes n5 a member that is not live, in a cluster in which that costs no capacity.
func (in *Input) absent(state string) *api.Member {
	m := &in.Status.Members[4]
	m.Live, m.State, m.Note = false, state, state+", and taken over by n1"
	return m
}

// A planned absence is a warning. Capacity is called idle only if no node can be using it.
func TestTheCauseOfMissingCapacityDecidesItsLevelAndKind(t *testing.T) {
	for cause, want := range map[api.Cause]string{
		api.CauseStopped: "warn idle", api.CauseStarting: "warn idle", api.CauseChange: "warn idle", api.CauseUnconfirmed: "bad idle",
		api.CauseStopping: "warn idle", api.CauseDown: "bad missing", api.CauseOneWay: "bad missing", api.CauseWithheld: "bad missing",
	} {
		in := calm(5)
		in.Status.Budgets[0].Idle = idleOf(cause, "n5")
		if o := Judge(*in); len(o.Problems) != 1 || fmt.Sprint(o.Level, " ", o.Problems[0].Kind) != want {
			t.Errorf("%s: got\n%s\nwant %s", cause, textOf(o), want)
		}
	}
}

func TestAnAbsentNodeIsOneProblem(t *testing.T) {
	const lowerBounds = "exports are lower bounds for now, but nothing is lost if those nodes return.|"
	alarm := func(kind api.AlarmKind, losses ...string) []api.Alarm {
		return []api.Alarm{{Kind: kind, Losses: losses}}
	}
	judgeEach(t, []scenario{
		{"in three budgets", func(in *Input) { in.addBudgets(2); in.kill() }, []string{"", "", "is out of reach, as is a part of 2 other budgets.|"}},
		{"with counts that only it has", func(in *Input) { in.kill(); in.Status.Alarms = alarm(api.AlarmUnreachable, "l1") }, []string{"", "", lowerBounds}},
		{"without such counts", func(in *Input) { in.kill(); in.Status.Alarms = alarm(api.AlarmUnreachable) }, []string{"", "", "out of reach.|"}},
		{"that has just returned", func(in *Input) { in.Status.Alarms = alarm(api.AlarmUnreachable, "l1") }, []string{"ok", ""}},
		{"that says what it waits for", func(in *Input) {
			in.Status.Budgets[0].Idle = idleOf(api.CauseWithheld, "n4", "n5")
			in.at(5).Health = NotReady(fault.New("it waits for n3"))
			in.at(2).Health = NotReady(fault.New("it is leaving"))
		}, []string{"", "", "is not shared. n5 is not ready: it waits for n3.|", "unready|n2 is not ready: it is leaving."}},
		{"that is taken over", func(in *Input) { in.absent(api.DownWords) }, []string{"bad n5 is unreachable.", "", "n5 is unreachable, and taken over by n1."}},
		{"that is stopped", func(in *Input) { in.absent("stopped") }, []string{"warn n5 is stopped.", "", ""}},
		{"that is stopping", func(in *Input) { in.at(1).Health = NotReady(fault.New("leaving").WithID(api.Stopping)) }, []string{"warn n1 is stopping.", "", ""}},
		{"that is stopping, and has given up its part", func(in *Input) {
			in.at(1).Health = NotReady(fault.New("leaving").WithID(api.Stopping))
			in.Status.Budgets[0].Idle = idleOf(api.CauseStopping, "n1")
		}, []string{"warn n1 is stopping.", "", "is idle.|"}},
		{"that is starting", func(in *Input) { in.absent("starting") }, []string{"warn n5 is starting.", "", ""}},
		{"that is no member", func(in *Input) { in.absent("stopped").Listed = false }, []string{"ok", ""}},
		{"that is the asking node", func(in *Input) { in.absent("stopped").Self = true }, []string{"ok", ""}},
		{"for a node in quarantine", func(in *Input) { in.absent("missing"); in.Status.Quarantine = 3 }, []string{"ok", ""}},
		{"for a node without a configuration", func(in *Input) { in.absent("missing"); in.Status.Provisional = true }, []string{"ok", ""}},
		{"beside one without UDP", func(in *Input) { in.kill(); in.idlePart("n4") }, []string{"", "", "n5 is unreachable", "n4 gossips but shares no key counts"}},
		{"beside a frozen one", func(in *Input) {
			in.at(2).Health.Frozen = true
			in.Status.Budgets[0].Idle = idleOf(api.CauseWithheld, "n2", "n3")
		}, []string{"bad", "", "n2, n3 are running, but sharing nothing", "frozen|n2 is frozen"}},
		{"in a later budget than a frozen one", func(in *Input) {
			in.addBudgets(1)
			in.at(2).Health.Frozen = true
			in.Status.Budgets[0].Idle, in.Status.Budgets[1].Idle = idleOf(api.CauseWithheld, "n2"), idleOf(api.CauseWithheld, "n2", "n3")
		}, []string{"bad", "", "n2, n3 are running, but sharing nothing", "frozen|n2 is frozen"}},
		{"that was frozen, and is stopping", func(in *Input) {
			in.at(2).Health.Frozen = true
			in.Status.Budgets[0].Idle = idleOf(api.CauseStopped, "n2")
		}, []string{"", "", "n2 is stopped", "frozen|"}},
		{"that is frozen and not ready", func(in *Input) {
			in.at(2).Health = NotReady(fault.New("it is leaving"))
			in.at(2).Health.Frozen = true
			in.Status.Budgets[0].Idle = idleOf(api.CauseWithheld, "n2")
		}, []string{"", "", "unready|n2 is not ready", "frozen|"}},
	})
}

func TestProblemsAreListedOnceWithTheirCausesFirst(t *testing.T) {
	const ifGone = "If permanently gone: subak forget n4"
	lower := func(in *Input) {
		for i := range in.Status.Budgets {
			in.Status.Budgets[i].Adapt = &api.Adapt{Factor: 0.5, Words: "slow"}
		}
	}
	judgeEach(t, []scenario{
		{"this node's firewall explains the absence of others", func(in *Input) {
			in.kill()
			in.at(1).Health.Alarms = []Alarm{{Kind: api.AlarmNetwork, Fault: fault.New("a firewall")}}
		}, []string{`Alarm "network" at n1, and 1 more problem`, "", "a firewall", "n5 is unreachable"}},
		{"its disk does not", func(in *Input) {
			in.kill()
			in.at(1).Health.Alarms = []Alarm{{Kind: api.AlarmDisk, Fault: fault.New("a full disk")}}
		}, []string{"", "", "n5 is unreachable", "a full disk"}},
		{"a single node needs no name", func(in *Input) {
			*in = *calm(1)
			in.fault(1, fault.Fault{What: "it is down", Fix: "start it", Command: "subak run"})
		}, []string{"", "", "alarm|it is down.|Start it:|subak run"}},
		{"the only one that answers does", func(in *Input) {
			in.Reports = in.Reports[:1]
			in.fault(1, fault.New("it is down"))
		}, []string{"", "", "alarm|At n1: it is down.||$"}},
		{"so does a node that is joining", func(in *Input) {
			in.Status.Members = in.Status.Members[:1]
			in.fault(2, fault.New("it is down"))
		}, []string{"", "", "alarm|At n2: it is down."}},
		{"a warning does not lower the level", func(in *Input) {
			in.flood(2, "free", 20)
			in.at(2).Health.NeedRestart = []string{"gossip.tick"}
		}, []string{"warn 20/s refused", "", "restart|", ""}},
		{"shares above the limit during a change", func(in *Input) { in.Status.Budgets[0].SumShare, in.Status.Epoch.Active = 41, false }, []string{"ok", ""}},
		{"many lowered limits", func(in *Input) { in.addBudgets(4); lower(in) }, []string{"", "", "api: slow.|", "b0: slow.|", "b1: slow. The same holds for 2 other budgets.|"}},
		{"lowered limits that the status omits", func(in *Input) { in.Status.Summary = &api.Summary{Lowered: api.Some{Count: 2}} }, []string{"", ""}},
		{"a roster without faults", func(in *Input) { in.Status.Membership = &api.Membership{Majority: true} }, []string{"ok", ""}},
		{"a stuck roster", func(in *Input) {
			in.Status.Membership = &api.Membership{Majority: true, Faults: []fault.Fault{{What: "n4 is dead", IfGone: ifGone}}}
		}, []string{"bad The roster is stuck.", "", "roster|n4 is dead. If they run, repair the network. " + ifGone + ".||$"}},
		{"no majority", func(in *Input) {
			in.Status.Membership = &api.Membership{Faults: []fault.Fault{{What: "it reaches 2 of 5"}}}
		}, []string{"bad n1 does not reach a majority.", "", "roster|it reaches 2 of 5.||$"}},
		{"more than ten", func(in *Input) {
			for i := range 12 {
				in.alarm(1, api.AlarmKind(fmt.Sprint("kind", i)), "", "words")
			}
		}, slices.Concat([]string{"and 11 more problems", ""}, slices.Repeat([]string{"alarm|"}, 10), []string{`more|Alarm "kind10" at n1; Alarm "kind11" at n1.|`})},
		{"preflights at the first of two nodes", func(in *Input) {
			in.at(2).EmptyKeys = []EmptyKey{{Limit: "per-key", Refused: 3, MaybePreflights: true}}
			in.at(3).EmptyKeys = []EmptyKey{{Limit: "per-key", Refused: 4}}
		}, []string{"", "", "|If browsers"}},
	})
}

func TestTheStatusOfOneNodeGivesItsProblemsAndTheBudgetsThatRefuse(t *testing.T) {
	s := calm(5).Status
	wantLines(t, OfStatus(s), []string{"ok This node reports no fault.$", "only the view of n1"})
	s.Budgets[0].SumRefused = 30
	wantLines(t, OfStatus(s), []string{"warn This node reports no fault. Requests are refused in api.", ""})
	s.Ready = false
	s.SetReadiness(fault.New("leaving"))
	wantLines(t, OfStatus(s), []string{"bad n1 is not ready. Requests are refused in api.", "", "n1 is not ready: leaving."})

	s = calm(5).Status
	s.Members[4].Live, s.Members[4].Note = false, "stopped, and taken over by n1"
	s.Membership = &api.Membership{Majority: true, Words: []string{"automatic"}}
	wantLines(t, OfStatus(s), []string{"warn n5 is stopped.$", "", "n5 is stopped, and taken over by n1."})
}

func TestTheHealthThatANodeSendsIsSmallAndHasNoPartOfACommand(t *testing.T) {
	long, names := strings.Repeat("x", 5000), slices.Repeat([]string{"node"}, 5000)
	f := fault.Fault{What: long, Fix: long, Command: "subak forget " + long}
	s := &api.Status{Readiness: f, Reload: api.Reload{NeedRestart: names}}
	s.Reload.Add(slices.Repeat([]fault.Fault{f}, 100)...)
	s.Alarms = slices.Repeat([]api.Alarm{api.NewAlarm(api.AlarmRule, f)}, 100)
	s.Alarms[0].Kind, s.Alarms[0].Unreachable = api.AlarmUnreachable, names
	h := HealthOf(s).Shortened()
	if text, err := json.Marshal(h); err != nil || len(text) > 32<<10 {
		t.Errorf("%v, %d bytes", err, len(text))
	}
	if h.Readiness.Command != "" || h.Alarms[1].Fault.Command != "" {
		t.Errorf("got the command %q", h.Readiness.Command)
	}
	if a := h.Alarms[0]; a.Words != "" || len(a.Unreachable) == 0 { // every node sends this one while another is down
		t.Errorf("got %+v, want only the names of the unreachable nodes", a)
	}
}

func TestStoppedNodesAreNotCalledUnreachable(t *testing.T) {
	for name, conserved := range map[string]bool{"with a conserved key limit": true, "without": false} {
		in := calm(3)
		in.Status.Budgets, in.Reports, in.Missing = nil, in.Reports[:2], []string{"n3"}
		in.Status.Members[2] = api.Member{Name: "n3", Listed: true, Gossip: "left"}
		in.Status.Describe(3 * time.Second)
		if conserved {
			in.idlePart("n3")
		}
		if text := textOf(Judge(*in)); !strings.Contains(text, "n3 is stopped") || strings.Contains(text, "unreachable") || strings.Contains(text, "network") {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}

func TestAKeyIsNotBlamedInTheSecondsAfterNodesHaveStopped(t *testing.T) {
	for conserved, want := range map[bool]string{true: "n3 has stopped", false: "over its own limit"} {
		in := calm(3)
		in.Status.Members[2].Gossip = "left"
		in.Status.Keys = &api.KeyCounter{Limits: []api.KeyLimitCount{{Name: "per-key", Conserved: conserved}}}
		in.refuse(1, keyCell("fp:1", "example.com", 20))
		if text := textOf(Judge(*in)); !strings.Contains(text, want) || conserved && strings.Contains(text, "subak key set") {
			t.Errorf("conserved: %v, want %q in\n%s", conserved, want, text)
		}
	}
}

func TestManyKeysAreNotBlamedWhileANodesPartIsMissing(t *testing.T) {
	in := calm(3)
	in.idlePart("n3")
	in.refuse(1, keyCell("", "", 20))
	if text := textOf(Judge(*in)); !strings.Contains(text, "over their limits, of which 20 % is out of reach") {
		t.Errorf("want the missing part as the cause in\n%s", text)
	}
}
