package mixed

import (
	"slices"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim"
)

// open starts a process on each replica machine. Depending on the plan, the processes form an
// already running cluster or bootstrap a new one.
func (w *world) open() {
	if w.plan.fresh {
		w.firstStart(false)
		return
	}
	for _, m := range w.replicas {
		m.start(flags{bootstrap: true, existing: true})
	}
	for _, p := range w.running {
		p.meet(w.running[0])
	}
}

// firstStart starts a new cluster with the flags that the manual prescribes for the plan's
// settings.
func (w *world) firstStart(repeats bool) {
	for _, m := range w.replicas {
		// Only the policy refuse needs --bootstrap: on every node of a fixed roster, or else on the founder.
		needsBootstrap := w.plan.policy == refuse && (!w.plan.auto || m == w.founder)
		m.start(flags{bootstrap: needsBootstrap || w.keepsFlags(m), repeats: repeats})
	}
}

func (w *world) keepsFlags(m *machine) bool {
	return w.plan.keepsFlags && m == w.founder
}

// repeatFirstStart stops all processes, empties the replicas' disks, and starts a new cluster.
func (w *world) repeatFirstStart() {
	w.logf("the operator repeats the first start")
	w.deploy = nil
	for _, p := range slices.Clone(w.running) {
		p.stopping = nil
		p.end()
	}
	for _, m := range w.replicas {
		m.emptyDisk()
	}
	if !w.plan.auto { // with a fixed node list, the new lineage may get an old one's root hash, so clear the old hashes
		for _, t := range w.lineages {
			t.root = 0
		}
	}
	w.firstStart(true)
	if !w.plan.auto {
		w.running[0].lineage.origin.add(refounded, true)
	}
}

// anyReady returns a ready process at random, or nil.
func (w *world) anyReady() *process {
	ready := slices.DeleteFunc(slices.Clone(w.running), func(p *process) bool { return p.traffic.readyFrom == 0 || !p.Runs() })
	if len(ready) == 0 {
		return nil
	}
	return sim.Pick(&w.rand, ready...)
}

// apply changes the configuration through a process, and reports whether that was accepted.
func (p *process) apply(s settings, canary string) bool {
	var err error
	p.command(func(now int64) {
		_, err = p.Core.Apply(now, p.WallMillis(), core.Change{Document: p.w.plan.document(s, p.w.names()), Canary: canary, Revert: true})
	})
	p.w.logf("the operator applies %+v at %s, canary %q: %v", s, p.Name, canary, err)
	return err == nil
}

// edited returns the current settings with a new random limit.
func (w *world) edited() settings {
	s := w.file
	s.limit = limit / 4 * (2 + w.rand.Int64N(3))
	return s
}

func (w *world) change() {
	if p, s := w.anyReady(), w.edited(); p != nil && p.apply(s, "") {
		w.file = s
	}
}

// try starts a canary trial that raises the allowances, or gives the tenant its first limit. In
// some runs the operator never ends the trial.
func (w *world) try() {
	p := w.anyReady()
	canary := w.anyReady()
	s := w.edited()
	s.named = s.named || w.rand.Chance(30)
	for b := range s.amounts {
		s.amounts[b] = min(100*s.amounts[b], ample)
	}
	if p == nil || !p.apply(s, canary.Name) || w.rand.Chance(30) {
		return
	}
	promote := w.rand.Chance(40)
	w.later(func() {
		if p := w.anyReady(); p != nil && p.endTrial(promote) && promote {
			w.file = s
		}
	})
}

func (p *process) endTrial(promote bool) bool {
	if p.Core.Progress(p.Reading()).Canary == "" {
		return false
	}
	var err error
	p.command(func(now int64) {
		if promote {
			_, err = p.Core.Promote(now, p.WallMillis())
		} else {
			_, err = p.Core.Abandon(now, p.WallMillis())
		}
	})
	p.w.logf("the operator ends the trial at %s, promoting %v: %v", p.Name, promote, err)
	return err == nil
}

// forget runs subak forget if the status of any node lists dead nodes that need it, and reports
// whether it did.
func (w *world) forget() (asked bool) {
	for _, p := range w.running {
		if !p.Up {
			continue
		}
		dead := map[string]uint64{}
		for _, name := range p.Core.Membership(p.Reading()).NeedForget {
			dead[name] = 0
		}
		if len(dead) > 0 {
			var err error
			p.command(func(now int64) { _, err = p.Core.Apply(now, p.WallMillis(), core.Change{Forget: dead}) })
			w.logf("the operator forgets %d nodes at %s: %v", len(dead), p.Name, err)
			return true
		}
	}
	return false
}
