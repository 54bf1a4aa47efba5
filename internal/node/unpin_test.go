package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// wantMerges checks the lines about pins that merges have added to each node's history.
func (d *deployment) wantMerges(want ...string) {
	d.Helper()
	for _, l := range d.nodes {
		var got []string
		for _, past := range l.progress("").History {
			if past.By == "merge of pins" {
				got = append(got, slices.DeleteFunc(slices.Clone(past.Changes), func(line string) bool { return !strings.Contains(line, "pinned") })...)
			}
		}
		if !slices.Equal(got, want) {
			d.Errorf("the history at %s has the merges %q, want %q", l.name, got, want)
		}
	}
}

// wantDoubt checks that each node's alarm has the text, or that there is no alarm if the text is empty.
func (d *deployment) wantDoubt(want string) {
	d.Helper()
	for _, l := range d.nodes {
		if got := l.alarmText(api.AlarmPin); !strings.Contains(got, want) || want == "" && got != "" {
			d.Errorf("%s has the alarm %q, want %q", l.name, got, want)
		}
	}
}

// settleMerge leaves the nodes the time to restore a pin by themselves.
func (d *deployment) settleMerge() {
	d.Helper()
	d.settle()
	time.Sleep(5 * time.Second)
	d.settle()
}

func TestAMergeEndsThePinsThatWereSetBeforeAnUnpin(t *testing.T) {
	t.Parallel()
	const here, there = 0, 1
	type step struct {
		side    int
		request api.ChangeRequest
	}
	six, unpin := pinOf("origin", "6/s"), unpinOf("origin")
	for name, c := range map[string]struct {
		steps []step
		pins  string
		merge string // empty if it depends on which side's epoch wins
	}{
		"the same command on both sides": {
			steps: []step{{here, six}, {there, six}, {here, unpin}},
			merge: "budget origin: unpinned (was 6/s)",
		},
		"another rate on the other side": {
			steps: []step{{here, six}, {there, pinOf("origin", "2/s")}, {here, unpin}},
			merge: "budget origin: unpinned (was 2/s)",
		},
		"a rate without a pin": {
			steps: []step{{here, six}, {there, six}, {here, limitOf("origin", "20/s")}},
			merge: "budget origin: unpinned (was 6/s)",
		},
		"a higher pin": {
			steps: []step{{here, six}, {there, six}, {here, pinOf("origin", "20/s")}},
			pins:  "origin 20/s over 3000/s", merge: "budget origin: pinned at 6/s -> 20/s",
		},
		"a later pin": {
			steps: []step{{here, six}, {here, unpin}, {there, six}},
			pins:  "origin 6/s over 3000/s",
		},
		"a command that is repeated after the unpin": {
			steps: []step{{here, six}, {there, six}, {here, unpin}, {there, six}},
			pins:  "origin 6/s over 3000/s",
		},
	} {
		for _, nodes := range [][2]int{{0, 2}, {2, 0}} {
			t.Run(fmt.Sprint(name, nodes), func(t *testing.T) {
				t.Parallel()
				inVirtualTime(t, func(t *testing.T) {
					d := newDeployment(t)
					heal := cutOff(t, d.nodes[2])
					for _, s := range c.steps {
						d.nodes[nodes[s.side]].change(s.request)
						time.Sleep(3 * time.Second)
					}
					heal()
					d.settleMerge()
					d.wantPins(c.pins)
					d.wantDoubt("")
					if c.merge != "" {
						d.wantMerges(c.merge)
					}
					if alarm := d.nodes[1].alarmText(api.AlarmDropped); strings.Contains(alarm, "pinned") {
						t.Errorf("got the alarm %q", alarm)
					}
				})
			})
		}
	}
}

func TestAPinInDoubtStaysWithAnAlarmUntilAnOperatorDecides(t *testing.T) {
	t.Parallel()
	for want, decision := range map[string]api.ChangeRequest{"": unpinOf("origin"), "origin 6/s over 3000/s": pinOf("origin", "6/s")} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				d := newDeployment(t)
				heal := cutOff(t, d.nodes[2])
				d.nodes[0].change(pinOf("origin", "6/s"))
				time.Sleep(3 * time.Second)
				d.nodes[2].change(pinOf("origin", "6/s"))
				d.nodes[0].change(unpinOf("origin"))
				time.Sleep(time.Second) // otherwise b may pass on the first pin, into which the equal one of c is merged
				heal()
				d.settleMerge()
				d.wantPins("origin 6/s over 3000/s")
				d.wantMerges("budget origin: pinned at 6/s")
				d.operate(api.ChangeRequest{File: budgetFile(3000, 70)})
				d.wantDoubt("budget origin stays pinned at 6/s")
				d.wantDoubt("subak limit origin --unpin")

				d.operate(decision)
				d.settleMerge()
				d.wantPins(want)
				d.wantDoubt("")
			})
		})
	}
}

func TestANodeThatMissedManyChangesDoesNotRestoreItsPin(t *testing.T) {
	t.Parallel()
	for want, last := range map[string]api.ChangeRequest{"": unpinOf("origin"), "origin 90/s over 3000/s": pinOf("origin", "90/s")} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				d := newDeployment(t)
				d.operate(pinOf("origin", "6/s"))
				d.nodes[2].end()
				for i := range 70 {
					d.nodes[0].change(pinOf("origin", fmt.Sprint(10+i, "/s")))
					time.Sleep(time.Millisecond) // otherwise b may miss most of these changes too, while they are pending
				}
				d.nodes[0].change(last)
				d.nodes[2] = beginText(t, setup{name: "c"}, d.file(2, 3000, 60))
				d.settleMerge()
				d.wantPins(want)
				d.wantDoubt("")
			})
		})
	}
}

// The history of an epoch has no room for all these changes, so b takes its own epoch for a lost change.
func TestARunningNodeThatMissedManyChangesDoesNotRestoreItsPin(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		d := newDeployment(t)
		d.nodes[2].end()
		pin := func(from, to int) {
			for rate := from; rate <= to; rate++ {
				d.nodes[0].change(pinOf("origin", fmt.Sprint(rate, "/s")))
			}
		}
		pin(10, 45)
		eventually(t, "b has the pin", func() bool { return d.nodes[1].status().Epoch.Hash == d.nodes[0].status().Epoch.Hash })
		heal := cutOff(t, d.nodes[1])
		pin(46, 80)
		heal()
		d.nodes[2] = beginText(t, setup{name: "c"}, d.file(2, 3000, 60))
		d.settleMerge()
		d.wantPins("origin 80/s over 3000/s")
		d.wantDoubt("")
	})
}

func TestARemovedNodeRestoresOnlyAPinThatIsLaterThanTheUnpin(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"refuse", "regroup"} {
		for _, later := range []bool{false, true} {
			t.Run(fmt.Sprint(mode, ", later: ", later), func(t *testing.T) {
				t.Parallel()
				inVirtualTime(t, func(t *testing.T) {
					d := newAutoDeployment(t, mode)
					d.operate(pinOf("origin", "6/s"))
					heal := cutOff(t, d.nodes[2])
					first, second := func() { d.nodes[2].change(pinOf("origin", "6/s")) }, func() { d.nodes[0].change(unpinOf("origin")) }
					pins, merge := "", "budget origin: unpinned (was 6/s)"
					if later {
						first, second = second, first
						pins, merge = "origin 6/s over 3000/s", "budget origin: pinned at 6/s"
					}
					first()
					time.Sleep(1500 * time.Millisecond) // c is not fenced yet
					second()
					d.awaitRemovalOfC()
					heal()
					eventually(t, "c is a member", func() bool { return d.nodes[0].status().Membership.Nodes == 3 })
					d.settleMerge()
					d.wantPins(pins)
					d.wantMerges(merge)
					d.wantDoubt("")
				})
			})
		}
	}
}
