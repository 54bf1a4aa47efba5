package mixed

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim"
)

// disturb starts one random fault or operator action. Most of them end by themselves after a random
// time.
func (w *world) disturb() {
	for _, p := range w.running {
		p.traffic.light = w.rand.Chance(35)
	}
	if len(w.running) == 0 {
		return
	}
	p := sim.Pick(&w.rand, w.running...)
	switch w.rand.IntN(22) {
	case 0, 1:
		w.crashAndRevive([]*process{p})
	case 2, 3:
		w.crashAndRevive(w.some(sim.Pick(&w.rand, 60, 100)))
	case 4:
		for _, p := range w.some(40) {
			p.stop(func() { w.later(w.reviveAll) })
		}
	case 5, 6:
		w.roll()
	case 7:
		w.scaleToZero()
	case 8, 9, 10:
		w.split(w.some(40))
	case 11:
		w.dropInbound(p)
	case 12:
		w.lose()
	case 13:
		w.pause(p)
	case 14, 15:
		w.fillDisk(p.machine)
	case 16:
		w.change()
	case 17, 18:
		w.try()
	default:
		w.disturbFounding()
	}
}

// span returns a random fault duration: very short, about one loan term, about the remove_after
// timeout, or long enough for the survivors to found a new cluster (regroup).
func (w *world) span() time.Duration {
	t := w.plan.timing
	part := time.Duration(w.rand.Int64N(int64(2 * t.term)))
	return sim.Pick(&w.rand, part/4, part, part, t.removeAfter-t.term+part, t.removeAfter+t.term+part)
}

// later runs do after a random span, unless the fault phase has ended by then.
func (w *world) later(do func()) {
	w.after(w.span(), func() {
		if !w.healing {
			do()
		}
	})
}

func (w *world) some(percent int) []*process {
	return slices.DeleteFunc(slices.Clone(w.running), func(*process) bool { return !w.rand.Chance(percent) })
}

func (w *world) crashAndRevive(victims []*process) {
	for _, p := range victims {
		p.crash()
		if w.rand.Chance(30) {
			p.loseDisk()
		}
	}
	w.later(w.reviveAll)
}

// split partitions the given processes from the others, for the sum of two random fault durations.
func (w *world) split(side []*process) {
	w.faults.side, w.faults.hidesStore = 0, w.rand.Chance(50)
	var names []string
	for _, p := range side {
		w.faults.side = w.faults.side | 1<<p.ID
		names = append(names, p.Name)
	}
	w.logf("%v are cut off, also from the witness: %v", names, w.faults.hidesStore)
	w.later(func() { w.later(w.healNetwork) })
}

func (w *world) healNetwork() {
	w.logf("the partition ends")
	w.faults = faults{}
}

func (w *world) dropInbound(p *process) {
	w.logf("%s receives nothing", p.Name)
	w.faults.deaf = p.machine
	w.later(w.healNetwork)
}

func (w *world) lose() {
	w.Net.Loss, w.Net.Late = sim.Pick[int64](&w.rand, 100_000, 400_000, 700_000), sim.Pick(&w.rand, 0, int64(2*w.plan.term))
	w.logf("%d %% of the packets are lost, and some are %v late", w.Net.Loss/10_000, time.Duration(w.Net.Late))
	w.later(func() {
		w.later(func() {
			w.logf("the loss ends")
			w.Net.Loss, w.Net.Late = 0, 0
		})
	})
}

func (w *world) pause(p *process) {
	w.logf("%s is paused", p.Name)
	p.Paused, p.traffic.readyFrom = 1, 0
	w.later(p.resume)
}

func (p *process) resume() {
	if p.process == p && p.Paused > 0 {
		p.w.logf("%s resumes", p.Name)
		p.Paused = 0
		if p.Up {
			p.Turn(p.Reading(), true)
		}
	}
}

func (w *world) fillDisk(m *machine) {
	if !m.Durable {
		return
	}
	w.logf("the disk of %s is full", m.Name)
	m.DiskFull = true
	w.later(func() {
		w.later(func() {
			w.logf("the disk of %s has free space", m.Name)
			m.DiskFull = false
		})
	})
}

// disturbFounding injects a fault that targets the creation of a new cluster lineage. The fault
// depends on the run's policy for a lost majority: witness, regroup or refuse.
func (w *world) disturbFounding() {
	switch founder := w.founder.process; {
	case w.plan.policy == witness:
		w.store.down, w.store.slow = w.rand.Chance(50), w.span()/4
		w.logf("the witness is down: %v, and slow by %v", w.store.down, w.store.slow)
		w.later(func() { w.later(func() { w.store.down, w.store.slow = false, 0 }) })
	case w.plan.keepsFlags && founder != nil && w.rand.Chance(70):
		if w.rand.Chance(60) {
			w.split([]*process{founder})
		}
		founder.crash()
		founder.loseDisk()
		w.restart(w.founder)
	case w.plan.policy == refuse && w.plan.auto && w.rand.Chance(50):
		w.loseMachines()
	case w.plan.policy == refuse:
		w.repeatFirstStart()
	default:
		w.split(w.some(40))
	}
}

// loseMachines simulates an operator who wrongly assumes that all machines except the founder's are
// gone, and starts a new cluster. The supposedly lost machines that have a disk then boot again.
func (w *world) loseMachines() {
	if len(w.replicas) > w.plan.nodes {
		return
	}
	var lost []*machine
	for i, m := range w.replicas {
		if m != w.founder {
			w.replace(i)
			if m.Disk != nil {
				lost = append(lost, m)
			}
		}
	}
	w.repeatFirstStart()
	w.after(2*w.plan.term+w.span(), func() {
		if !w.healing {
			w.logf("%d lost machines boot", len(lost))
			w.replicas = append(w.replicas, lost...)
			w.reviveAll()
		}
	})
}

func (w *world) endFaults() {
	w.logf("all faults end")
	w.healing = true
	w.deploy = nil
	w.faults = faults{}
	w.Net.Loss = 0
	w.Net.Late = 0
	w.store.down = false
	w.store.contended = false
	w.store.slow = 0
	for _, m := range w.machines {
		m.DiskFull = false
	}
	for _, p := range w.running {
		p.resume()
		p.traffic.light = false
	}
}

// makeRivals creates two competing cluster lineages, if the founder keeps its --bootstrap flag in
// this run. It restarts the founder without its disk, and isolates it until it has founded a second
// lineage. The subsequent faults then overlap with the merge of the two lineages, which would
// rarely happen by chance.
func (w *world) makeRivals() {
	if !w.plan.keepsFlags {
		return
	}
	known := len(w.lineages)
	w.faults.side = 1 << w.founder.ID
	w.founder.process.crash()
	w.founder.loseDisk()
	w.restart(w.founder)
	w.await(w.plan.removeAfter, func() bool { return len(w.lineages) > known })
	w.healNetwork()
}
