package schedule

import (
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

// calmWorld returns a world of the plain mode in which every node has a disk.
func calmWorld(seed uint64) (*world, *sim.Rand) {
	p, _ := ByName("mixed")
	p.Disks = []int{100}
	p.Budget = []int{0}
	p.Exact = []int{0}
	ad := Options{}.newAdversary(seed, chaos.Plain, &p, nil)
	ad.w.calm = true
	return ad.w, &ad.rng
}

func (w *world) talk(rounds int) { w.gossipUntil(rounds, func() bool { return false }) }

func mustBeSound(t *testing.T, w *world) {
	t.Helper()
	if w.failed != nil {
		t.Fatal(w.failed.Checker, w.failed.Detail)
	}
}

// Nodes with persisted state can confirm each other's restarts, even if all of them have restarted.
func TestAMassRestartWithPersistedStateRecoversByItself(t *testing.T) {
	for seed := uint64(1); seed <= 5; seed++ {
		w, rng := calmWorld(seed)
		for range 5 {
			w.talk(20)
			for i := range w.nodes {
				p := w.procs[i]
				w.kill(p)
				w.start(p.name, w.greatest, rng.Uint64()&^1, late, false)
			}
		}
		w.talk(50) // longer than any quarantine
		mustBeSound(t, w)
		for i := range w.nodes {
			if s := w.procs[i].l.Standing(); !s.Proved || s.Quarantine {
				t.Errorf("seed %d: n%d is at %+v", seed, i, s)
			}
		}
	}
}

// Without faults and with steady demand, every node reaches its target share, and the loans then
// stop changing.
func TestSettlementReachesTheTargetsAndThenRests(t *testing.T) {
	for seed := uint64(1); seed <= 12; seed++ {
		w, rng := calmWorld(seed)
		w.talk(50)
		for i := range w.nodes {
			w.procs[i].demand[0] = allocator.Rate(rng.Int64N(int64(w.limits[0])/1000)) * 1000
		}
		w.talk(25)
		mustBeSound(t, w)
		for i := range w.nodes {
			p := w.procs[i]
			now := p.clock.At(w.t)
			p.l.View(now, 0, &w.view)
			w.target(p.l.Epoch(), 0, &w.view)
			if change, _ := p.l.Settle(now, 0, w.targets); change != 0 {
				t.Errorf("seed %d: n%d would still change %d", seed, i, change)
			}
			if self := w.view.Self; self >= 0 && p.planes[0].rate < w.targets[self] {
				t.Errorf("seed %d: n%d enforces %d of its target %d", seed, i, p.planes[0].rate, w.targets[self])
			}
		}
	}
}

// A restart with the bootstrap flag is safe as long as the configuration was never edited, because
// the node waits for the loans of its previous incarnation to expire.
func TestAFalseFirstStartWaitsForItsFormerLoans(t *testing.T) {
	r := New(Options{Profile: "amnesia"})
	for seed := uint64(1); seed <= 10; seed++ {
		if res := r.Run(seed, chaos.NoDurable, 500); res.Violation != nil {
			t.Fatal(r.Explain(seed, chaos.NoDurable, 500))
		}
	}
}
