package nodes

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/admin/scaffold"
)

// downtime is a sequence of stops and starts, after which some machines get requests.
type downtime struct {
	nodes  int
	faults func(r *sickRun)
	at     []int
}

func (r *sickRun) stopFor(d time.Duration, machine int) {
	r.Stop(history.One(machine))
	time.Sleep(d)
}

func (r *sickRun) crashFor(d time.Duration, machine int) {
	r.crash(machine)
	time.Sleep(d)
}

// cutOff isolates the plan's sick machine.
func (r *sickRun) cutOff() { r.net.Change(func() { r.isBad = true }) }

// servedAfter returns how many requests are admitted in a second after an outage, of 90 for a limit of 100/s.
func servedAfter(t *testing.T, job initJob, o downtime) (perSecond int) {
	plan, root := &Plan{Setup: history.Setup{Nodes: o.nodes}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		p := sickPlan{job: job, nodes: o.nodes, sickness: isCutOff}
		r := &sickRun{virtual: newVirtual(t, plan, root, nodeLog()), sickPlan: p, rand: rand.New(rand.NewPCG(1, 1))}
		defer r.close()
		r.startCluster()
		time.Sleep(3 * time.Second)
		o.faults(r)
		const offered, lead, counted = 90, 10, 5
		served := 0
		for i := range offered * (lead + counted) {
			time.Sleep(time.Second / offered)
			if r.call(o.at[i%len(o.at)], initKeys) && i >= offered*lead {
				served++
			}
		}
		perSecond = served / counted
	})
	return perSecond
}

func TestStopsCostADomainNoMoreThanABudgetWithoutTakeover(t *testing.T) {
	domain := initJobNamed("edge-check")
	domain.edit = []string{"limit: 5/s", "limit: 100/s", "burst: 25", "burst: 100"} // of the hosts that are not listed
	budget := initJob{answers: scaffold.Answers{"limit": "100/s", "proxy": "caddy"}, prepare: checkDomain}
	restartBeside := func(stopped int, restart func(*sickRun, time.Duration, int)) func(*sickRun) {
		return func(r *sickRun) {
			r.stopFor(time.Second, stopped)
			restart(r, time.Second, 0)
			r.Start(0, r.file)
		}
	}
	for name, c := range map[string]struct {
		downtime
		most int // what the parts of these machines allow
	}{
		"a restart beside a stopped node": {downtime{3, restartBeside(2, (*sickRun).stopFor), []int{0, 1}}, 100},
		"a crash beside a stopped node":   {downtime{3, restartBeside(2, (*sickRun).crashFor), []int{0, 1}}, 100},
		"the first of two stops":          {downtime{2, func(r *sickRun) { r.stopFor(0, 0) }, []int{1}}, 100},
		"the second of two stops":         {downtime{2, func(r *sickRun) { r.stopFor(0, 1) }, []int{0}}, 100},
		"two of four stop": {downtime{4, func(r *sickRun) {
			r.stopFor(time.Second, 2)
			r.stopFor(0, 3)
		}, []int{0, 1}}, 100},
		"a crash while cut off": {downtime{3, func(r *sickRun) {
			r.cutOff()
			r.crashFor(time.Second, 0)
			r.Start(0, r.file)
		}, []int{0}}, 34},
		"a restart while cut off": {downtime{3, func(r *sickRun) {
			r.cutOff()
			time.Sleep(5 * time.Second)
			r.stopFor(time.Second, 0)
			r.Start(0, r.file)
		}, []int{0}}, 34},
		// The other node has the whole rate. A budget leaves it only half, because it lacks the vote that breaks ties.
		"a stop of one of two, and a start while cut off": {downtime{2, func(r *sickRun) {
			r.stopFor(time.Second, 0)
			r.cutOff()
			r.Start(0, r.file)
		}, []int{0}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			got, want := servedAfter(t, domain, c.downtime), servedAfter(t, budget, c.downtime)
			t.Logf("the domain gets %d/s, and the budget %d/s", got, want)
			if got < min(want, c.most)-1 || got > c.most {
				t.Errorf("want as much as the budget, and at most %d/s", c.most)
			}
		})
	}
}
