package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/model/api"
)

func pinOf(name string, amounts ...string) api.ChangeRequest {
	return api.ChangeRequest{Limit: &api.LimitChange{Name: name, Amounts: amounts, Pin: true}}
}

func unpinOf(name string) api.ChangeRequest {
	return api.ChangeRequest{Limit: &api.LimitChange{Name: name, Unpin: true}}
}

// operate submits a change at the first node, and returns its plan and warnings.
func (d *deployment) operate(r api.ChangeRequest) string {
	d.Helper()
	made := d.nodes[0].change(r)
	d.settle()
	return strings.Join(slices.Concat(made.Plan, made.Warnings), "\n")
}

// pinsAt returns a node's pins as "origin 10/s over 80/s".
func pinsAt(l *testNode) string {
	var pins []string
	for _, p := range l.status().Pins {
		pins = append(pins, strings.TrimSuffix(fmt.Sprintf("%s %s over %s", p.Name, p.Value, p.Deployed), " over "))
	}
	return strings.Join(pins, ", ")
}

func (d *deployment) wantPins(want string) {
	d.Helper()
	d.settle()
	for _, l := range d.nodes {
		if got := pinsAt(l); got != want {
			d.Fatalf("%s has the pins %q, want %q", l.name, got, want)
		}
	}
}

func (d *deployment) wantKeyLimit(want string) {
	d.Helper()
	for _, l := range d.nodes {
		if got := l.node.Keys().Limits().Entries[0].Default.Format(""); got != want {
			d.Fatalf("%s has the key limit %s, want %s", l.name, got, want)
		}
	}
}

// undo runs the commands that the history gives for the newest change, which must be those in want.
func (d *deployment) undo(want ...string) {
	d.Helper()
	if got := d.nodes[0].progress("").History[0].Undo; !slices.Equal(got, want) {
		d.Fatalf("the history says to run %q, want %q", got, want)
	}
	for _, command := range want {
		words := strings.Fields(command)[2:]
		d.operate(api.ChangeRequest{Limit: &api.LimitChange{
			Name: words[0], Pin: slices.Contains(words, "--pin"), Unpin: slices.Contains(words, "--unpin"),
			Amounts: slices.DeleteFunc(slices.Clone(words[1:]), func(w string) bool { return strings.HasPrefix(w, "--") }),
		}})
	}
}

func keyLimitOf(limit string) api.ChangeRequest {
	return api.ChangeRequest{File: "key_limits: [{name: k, per: {client: true}, limit: " + limit + "}]", Revert: true}
}

func TestOnlySubakLimitChangesAPinnedValue(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string]func(*deployment){
		"a file that was copied earlier gets a SIGHUP": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			said := d.nodes[1].reload(d.file(1, 80, 70))
			d.want(10, 70)
			mustLog(d.T, said, "budget origin stays pinned at 10/s, instead of 80/s; to end that: subak limit origin --unpin")
			d.deploy(80, 70, 0, 2)
			d.wantPins("origin 10/s over 80/s")
			d.wantOverridden()
			d.operate(unpinOf("origin"))
			d.want(80, 70)
			d.wantPins("")
			d.wantOverridden()
		},
		"the files are rolled back": func(d *deployment) {
			d.deploy(80, 60, 0, 1, 2)
			d.deploy(40, 60, 0, 1, 2)
			d.operate(pinOf("origin", "10/s"))
			d.deploy(80, 60, 0, 1, 2)
			d.want(10, 60)
		},
		"an outdated file is still refused": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			d.deploy(80, 60, 0, 1)
			d.operate(api.ChangeRequest{File: budgetFile(40, 60)})
			d.deployOutdated(3000, 60, 2)
			d.restart(1, 80, 60)
			d.deployOutdated(80, 60, 1)
			d.wantPins("origin 10/s over 40/s")
		},
		"nodes restart and lose their disks": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			d.restart(1, 80, 60)
			d.dirs["c"] = d.TempDir()
			d.restart(2, 80, 60)
			d.deploy(80, 60, 2)
			d.want(10, 60)
		},
		"apply keeps it and says so": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			mustLog(d.T, d.operate(api.ChangeRequest{File: budgetFile(3000, 60)}), "stays pinned at 10/s, instead of 3000/s")
			mustLog(d.T, d.operate(api.ChangeRequest{File: budgetFile(80, 70)}), "limit without the pin 3000/s -> 80/s", "subak limit origin --unpin")
			d.operate(api.ChangeRequest{File: budgetFile(3000, 60), Revert: true, KeepOverrides: true})
			d.want(10, 60)
			d.operate(api.ChangeRequest{File: budgetFile(10, 60)}) // a file with the same value does not end it either
			d.operate(api.ChangeRequest{File: "nodes: [{name: a}, {name: b}, {name: c, weight: 2}]"})
			d.wantPins("origin 10/s over 10/s")
		},
		"a canary tries another value": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			for _, end := range []bool{false, true} {
				d.nodes[0].change(api.ChangeRequest{File: budgetFile(80, 50), Canary: "a", CanarySeconds: 600, Revert: true})
				if got := d.nodes[0].status().Budgets[0].Limit; got != 10 {
					d.Fatalf("the canary has %v/s", got)
				}
				if _, err := d.nodes[0].node.changes.EndTrial(end); err != nil {
					d.Fatal(err)
				}
				d.settle()
			}
			d.want(10, 50)
			d.wantPins("origin 10/s over 80/s")
		},
		"the limit is removed and returns": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			mustLog(d.T, d.operate(api.ChangeRequest{File: "budgets: [{name: other, limit: 5/s}]"}), "stays pinned at 10/s, should it return")
			d.wantPins("origin 10/s")
			d.operate(api.ChangeRequest{File: budgetFile(80, 70)})
			d.want(10, 70)
			d.operate(api.ChangeRequest{File: "budgets: [{name: other, limit: 6/s}]"})
			d.operate(unpinOf("origin"))
			d.operate(api.ChangeRequest{File: budgetFile(90, 70)})
			d.want(90, 70)
		},
		"a change that cannot take it is refused": func(d *deployment) {
			d.operate(keyLimitOf("80/s"))
			d.operate(pinOf("k", "10/s"))
			d.operate(pinOf("origin", "10/s"))
			a := d.nodes[0]
			a.expectRefused(d.T, keyLimitOf("4800/min"), 400, "key limit k is pinned at 10/s", "subak limit k --unpin")
			a.expectRefused(d.T, api.ChangeRequest{File: "budgets: [{name: origin, limit: 5MB/s}]"}, 400, "another unit", "subak limit origin --unpin")
			withFloor := strings.Replace(d.file(0, 3000, 60), "listeners:", "    cells: [{node: a, class: high, floor: 100/s}]\nlisteners:", 1)
			a.reload(withFloor)
			mustLog(d.T, strings.Join(a.status().Reload.Problems, "\n"), "pinned at 10/s, but the floors of class high", "subak limit origin --unpin")
			d.wantPins("origin 10/s over 3000/s, k 10/s over 80/s")
		},
		"only the named amounts of a key limit are pinned": func(d *deployment) {
			d.operate(keyLimitOf("[40/s, 1000/day]"))
			d.operate(pinOf("k", "10/s"))
			d.operate(keyLimitOf("[80/s, 2000/day]"))
			d.wantKeyLimit("10/s and 2000/day")
			d.operate(api.ChangeRequest{File: "key_limits: []", Revert: true})
			d.operate(keyLimitOf("[80/s, 3000/day]"))
			d.operate(limitOf("k", "500/day"))
			d.wantKeyLimit("10/s and 500/day")
			d.operate(pinOf("k", "600/day"))
			d.wantPins("k 10/s over 80/s, k 600/day over 3000/day")
			d.operate(unpinOf("k"))
			d.wantKeyLimit("80/s and 3000/day")
		},
		"a value without a pin ends it": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			mustLog(d.T, d.operate(limitOf("origin", "20/s")), "budget origin: unpinned (was 10/s)")
			d.wantPins("")
			d.wantOverridden("budget origin: 20/s in the cluster, 3000/s in the file")
			d.deploy(80, 60, 0)
			d.want(80, 60)
		},
		"its end does not bring back an earlier subak limit": func(d *deployment) {
			d.limit("20/s")
			d.operate(pinOf("origin", "20/s"))
			d.operate(unpinOf("origin"))
			d.want(3000, 60)
			d.wantOverridden()
		},
		"the history undoes each step": func(d *deployment) {
			d.operate(pinOf("origin", "10/s"))
			d.undo("subak limit origin --unpin")
			d.undo("subak limit origin 10/s --pin")
			d.operate(pinOf("origin", "5/s"))
			d.undo("subak limit origin 10/s --pin")
			d.limit("20/s")
			d.operate(pinOf("origin", "10/s"))
			d.undo("subak limit origin 20/s")
			d.wantPins("")
			d.deploy(80, 60, 0)
			d.undo("subak limit origin 20/s --pin")
			d.wantPins("origin 20/s over 80/s")
		},
		"a repeated command keeps its age": func(d *deployment) {
			set := time.Now()
			d.operate(pinOf("origin", "10/s"))
			time.Sleep(time.Second)
			d.operate(pinOf("origin", "10/s"))
			if p := d.nodes[2].status().Pins[0]; p.Time.Sub(set).Abs() > 500*time.Millisecond || p.Unpin != "subak limit origin --unpin" {
				d.Errorf("%+v, set at %v", p, set)
			}
		},
		"requests that make no sense": func(d *deployment) {
			a := d.nodes[0]
			a.expectRefused(d.T, unpinOf("orign"), 409, "did you mean origin?")
			a.expectRefused(d.T, pinOf("origin"), 400)
			a.expectRefused(d.T, api.ChangeRequest{Limit: &api.LimitChange{Name: "origin", Amounts: []string{"5/s"}, Unpin: true}}, 400)
			mustLog(d.T, d.operate(unpinOf("origin")), "origin is not pinned")
			d.limit("20/s")
			a.expectRefused(d.T, unpinOf("origin"), 409, "has replaced its deployed value; fix: to return to that, run subak limit origin ")
			d.want(20, 60)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) { steps(newDeployment(t)) })
		})
	}
}

// cutOff isolates a node until heal is called.
func cutOff(t *testing.T, l *testNode) (heal func()) {
	network, address := networkOf(t).(inMemory), l.node.gossip.Addr()
	links := func(cut bool) {
		network.SetLinks(func(from, to string) memnet.Link {
			return memnet.Link{Delay: 300 * time.Microsecond, InstantStreams: true, Cut: cut && (from == address) != (to == address)}
		})
	}
	links(true)
	eventually(t, l.name+" is cut off", func() bool { return l.liveMembers() == 1 })
	return func() { links(false) }
}

func TestPinsOutlastTheMergeOfAPartition(t *testing.T) {
	t.Parallel()
	type requests = []api.ChangeRequest
	deploy := func(limit int) api.ChangeRequest { return api.ChangeRequest{File: budgetFile(limit, 70)} }
	for name, c := range map[string]struct {
		before, one, other requests
		pins               string
		limit              float64
		dropped            string
	}{
		"the lower of two stays": {
			one: requests{pinOf("origin", "10/s")}, other: requests{pinOf("origin", "20/s")},
			pins: "origin 10/s over 3000/s", limit: 10, dropped: "pinned at 20/s",
		},
		"both sides pin the same": {
			one: requests{pinOf("origin", "10/s")}, other: requests{pinOf("origin", "10/s")},
			pins: "origin 10/s over 3000/s", limit: 10,
		},
		"the other side deploys": {
			one: requests{pinOf("origin", "10/s")}, other: requests{deploy(5), deploy(80)},
			pins: "origin 10/s over 80/s", limit: 10,
		},
		"the other side sets a value without a pin": {
			one: requests{pinOf("origin", "10/s")}, other: requests{limitOf("origin", "5/s")},
			pins: "origin 10/s over 3000/s", limit: 10, dropped: "limit 3000/s -> 5/s",
		},
		"one side ends it": {
			before: requests{pinOf("origin", "10/s")}, one: requests{unpinOf("origin")}, other: requests{deploy(80)},
			limit: 80,
		},
		"one side raises it": {
			before: requests{pinOf("origin", "10/s")}, one: requests{pinOf("origin", "20/s")}, other: requests{deploy(80)},
			pins: "origin 20/s over 80/s", limit: 20,
		},
		"the other side changes the unit": {
			one: requests{pinOf("origin", "10/s")}, other: requests{{File: "budgets: [{name: origin, limit: 5MB/s}]"}},
			pins: "origin 10/s over 3000/s", limit: 10, dropped: "B/s",
		},
	} {
		for _, sides := range [][2]int{{0, 2}, {2, 0}} {
			t.Run(fmt.Sprint(name, sides), func(t *testing.T) {
				t.Parallel()
				inVirtualTime(t, func(t *testing.T) {
					d := newDeployment(t)
					for _, r := range c.before {
						d.operate(r)
					}
					heal := cutOff(t, d.nodes[2])
					for i, side := range []requests{c.one, c.other} {
						for _, r := range side {
							d.nodes[sides[i]].change(r)
						}
					}
					heal()
					d.wantPins(c.pins)
					limit, alarm := d.nodes[1].status().Budgets[0].Limit, d.nodes[1].alarmText(api.AlarmDropped)
					if limit != c.limit || !strings.Contains(alarm, c.dropped) || c.dropped == "" && alarm != "" {
						t.Errorf("limit %v, want %v; alarm %q, want %q", limit, c.limit, alarm, c.dropped)
					}
				})
			})
		}
	}
}

// newAutoDeployment starts three nodes with nodes: auto, and the given without_majority.
func newAutoDeployment(t *testing.T, mode string) *deployment {
	d := &deployment{T: t}
	for _, name := range []string{"a", "b", "c"} {
		s := setup{name: name, seed: noPeer(t), dir: t.TempDir(), more: keyLimitOf("80/s").File}
		if name != "a" {
			s.seed = d.nodes[0].node.gossip.Addr()
		}
		d.nodes = append(d.nodes, beginText(t, s, strings.Replace(autoFile(s), "remove_after: 1m", "remove_after: 5s, without_majority: "+mode, 1)))
	}
	awaitCeiling(t, 1000, d.nodes...)
	return d
}

func (d *deployment) awaitRemovalOfC() {
	d.Helper()
	eventually(d.T, "c is removed", func() bool {
		s := d.nodes[0].status()
		return s.Epoch.Active && s.Budgets[0].Base == s.Budgets[0].Limit/2
	})
}

// With an automatic roster, the sides of a long partition are separate clusters, or one side has been removed.
func TestPinsOutlastAPartitionOfAnAutomaticRoster(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"refuse", "regroup"} {
		for _, at := range []int{0, 2} {
			t.Run(fmt.Sprint(mode, " at ", at), func(t *testing.T) {
				t.Parallel()
				inVirtualTime(t, func(t *testing.T) {
					d := newAutoDeployment(t, mode)
					d.operate(pinOf("k", "10/s"))
					heal := cutOff(t, d.nodes[2])
					if mode == "regroup" {
						awaitCeiling(t, 3000, d.nodes[2])
					}
					d.nodes[at].change(pinOf("origin", "30/s"))
					d.nodes[at].change(unpinOf("k"))
					d.awaitRemovalOfC()
					heal()
					awaitCeiling(t, 10, d.nodes...)
					d.wantPins("origin 30/s over 3000/s")
				})
			})
		}
	}
}
