package mixed

import (
	"slices"
	"time"
)

// revive starts a process for a replica that has none.
func (w *world) revive(i int) {
	if w.replicas[i].process != nil {
		return
	}
	if w.getsNewName(w.replicas[i]) {
		w.replace(i)
	}
	w.restart(w.replicas[i])
}

func (w *world) restart(m *machine) *process { return m.start(flags{bootstrap: w.keepsFlags(m)}) }

// getsNewName reports whether the machine's replacement gets a new name, as in a Kubernetes
// Deployment.
func (w *world) getsNewName(m *machine) bool {
	return w.plan.auto && !m.Durable && m != w.founder && len(w.machines) < machinesMax
}

// machinesMax limits the machines in a run. It is below the 64 that a set64 can hold, because some
// faults add machines without checking it.
const machinesMax = 48

func (w *world) replace(i int) *machine {
	m := w.newMachine()
	m.Durable, w.replicas[i] = w.replicas[i].Durable, m
	return m
}

// deploy is the state of a rolling deploy. It replaces one replica at a time, and does not continue
// until the replacement is ready.
type deploy struct {
	next  int
	old   *process // the process that is being stopped
	fresh *process // the process that must become ready
}

func (w *world) roll() {
	if w.deploy == nil {
		w.logf("a rolling deploy begins")
		w.deploy = &deploy{}
	}
}

// advance takes the next step of the deploy, if it can.
func (w *world) advance(d *deploy) {
	switch {
	case d.fresh != nil && d.fresh.process == d.fresh && d.fresh.traffic.readyFrom == 0:
	case d.old != nil && d.old.process == d.old:
		d.old.stop(nil)
	case d.old != nil && d.fresh == nil && d.old.process == nil:
		d.fresh = w.restart(d.old.machine)
	case d.next >= len(w.replicas):
		w.deploy = nil
	default:
		m := w.replicas[d.next]
		d.old, d.fresh = m.process, nil
		if d.old != nil && w.getsNewName(m) { // start the replacement before stopping the old process
			d.fresh = w.restart(w.replace(d.next))
		}
		d.next++
	}
}

// scaleToZero stops all processes, and starts the replicas a while after the last has ended.
func (w *world) scaleToZero() {
	w.logf("a scale to zero begins")
	w.deploy = nil
	w.lasting.add(zero, true)
	left := len(w.running)
	for _, p := range w.running {
		p.stop(func() {
			if left--; left == 0 {
				w.after(time.Duration(w.rand.Int64N(int64(w.plan.term))), w.reviveAll)
			}
		})
	}
}

func (w *world) reviveAll() {
	for i := range w.replicas {
		w.revive(i)
	}
}

// reconcile acts as the orchestrator and the operator after the faults have ended: it starts a
// process for each replica, stops all other processes, and abandons canary trials.
func (w *world) reconcile() {
	w.reviveAll()
	for _, p := range w.running {
		if !slices.Contains(w.replicas, p.machine) {
			p.stop(nil)
		}
	}
	for _, p := range w.running { // the admin port responds even if the node is not ready
		if p.Up && p.Ledger.Usable() && p.endTrial(false) {
			return
		}
	}
}
