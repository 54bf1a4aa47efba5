package scenarios

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// runningFive returns five nodes under load.
func runningFive(t *testing.T) *world {
	t.Parallel()
	w := newWorld(t, 80, fiveNodes)
	w.start()
	w.even(500)
	w.run(2 * time.Second)
	return w
}

// require fails in the form that make suite NAME=mutants recognizes.
func (w *world) require(holds bool, format string, args ...any) {
	w.t.Helper()
	if !holds {
		w.t.Fatalf(`checker "routine" objects at a peak of 0 ppm: `+format, args...)
	}
}

// untilMembers waits until the first node has activated an epoch with these members.
func (w *world) untilMembers(names ...string) {
	w.t.Helper()
	w.until(15*time.Second, "the members are "+strings.Join(names, ", "), func() bool {
		c := w.hosts[0].Core
		return c.Active() == c.Epoch().ID && slices.Equal(c.Document().NodeNames(), names)
	})
}

func TestRuleFinishOrPostpone_ARemovalWaitsForAnotherNodeAndRestartsStaySafe(t *testing.T) {
	w := runningFive(t)
	w.hosts[3].Kill()
	w.hosts[4].Kill()
	w.run(4 * time.Second)
	p := w.hosts[0].apply(forget("n4"))
	w.run(time.Second)
	w.hosts[1].Kill()
	w.hosts[1].Start(false)
	w.run(8 * time.Second)
	w.require(w.hosts[1].Core.Ledger().Ceiling(w.Now, 0) > 0, "the restarted node has no base")
	w.require(slices.Equal(p.Postponed.Members, []string{"n3"}), "the plan postpones %+v", p.Postponed)
	w.hosts[3].Start(false)
	w.untilMembers("n0", "n1", "n2", "n3")
}

func TestANodeThatIsListedBeforeItRunsJoinsLaterAndDelaysNothingElse(t *testing.T) {
	w := runningFive(t)
	p := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(func(d *epoch.Document) {
		with("n5", 80)(d)
		limited(6000, 60, 40)(d)
	})})
	w.until(3*time.Second, "the new limit is in force", w.everywhere(p.Epoch))
	w.hosts[4].Kill()
	w.run(4 * time.Second)
	w.hosts[1].apply(forget("n4"))
	w.untilMembers("n0", "n1", "n2", "n3")
	w.addNode("n5")
	w.untilMembers("n0", "n1", "n2", "n3", "n5")
}

func TestForgettingANodeThatNeverJoinedEndsThePostponement(t *testing.T) {
	w := runningFive(t)
	w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(with("typo", 80))})
	w.run(time.Second)
	p := w.hosts[1].apply(forget("typo"))
	w.require(p.Postponed.Differences == nil && len(p.MustBeStopped) == 0, "plan %+v", p)
	w.until(3*time.Second, "the change is in force", w.everywhere(p.Epoch))
}

func TestRuleActiveStays_AForgottenMachineChangesNothingAndReportsItsLoss(t *testing.T) {
	for name, postponed := range map[string]bool{"removed": false, "with a postponed removal": true} {
		t.Run(name, func(t *testing.T) {
			w := runningFive(t)
			gone, before := w.hosts[4], w.hosts[0].Core.Document().Budgets[0].Spec.Budget
			gone.cut = true
			for limit := range int64(6) {
				gone.apply(core.Change{Document: gone.edit(limited(1000+limit, 60, 40))})
			}
			w.run(time.Second)
			gone.Kill()
			gone.cut = false
			if postponed {
				w.hosts[3].Kill()
			}
			w.run(4 * time.Second)
			w.hosts[0].apply(forget("n4"))
			w.run(6 * time.Second)
			gone.Start(false)
			w.run(10 * time.Second)
			for _, h := range []*host{w.hosts[0], gone} {
				wanted := h.Core.Wanted()
				limit := wanted.Budgets[0].Spec.Budget
				w.require(limit == before && len(wanted.Nodes) == 4, "the limit is %d/s, for %v", limit/allocator.Unit, wanted.Nodes)
			}
			dropped := strings.Join(gone.Core.Dropped(), "; ")
			w.require(strings.Contains(dropped, "1005/s"), "the node reports %q", dropped)
		})
	}
}

func TestARetiredNodeMayStillBeForgottenOrListedAgain(t *testing.T) {
	for name, forgets := range map[string]bool{"forgotten": true, "listed again": false} {
		t.Run(name, func(t *testing.T) {
			w := runningFive(t)
			h, retired := w.hosts[0], w.hosts[4]
			h.apply(core.Change{Document: h.edit(func(d *epoch.Document) { d.Budgets[0].TakeoverPPM = new(int64) })})
			w.run(5 * time.Second)
			five := h.Core.Document()
			retired.Core.Leave(w.Now, 1)
			w.run(time.Second)
			retired.Kill()
			h.apply(core.Change{Document: five.Without(func(name string) bool { return name == "n4" })})
			w.untilMembers("n0", "n1", "n2", "n3")
			if forgets {
				w.until(3*time.Second, "the change is in force", w.everywhere(h.apply(forget("n4")).Epoch))
				return
			}
			h.apply(core.Change{Document: five, Revert: true})
			w.run(time.Second)
			retired.Start(false)
			w.untilMembers(five.NodeNames()...)
		})
	}
}
