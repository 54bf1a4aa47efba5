package schedule

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

const liveWindow = 2 * time.Second

// incarnation returns an unused incarnation number for a node. The number exceeds both the argument
// above and any incarnation that an operator declared dead. If back is true (the wall clock was set
// back), the number is lower than the node's previous one where those bounds allow.
func (w *world) incarnation(name ledger.NodeID, above uint64, back bool) uint64 {
	const stride = 1 << 20 // more than the number of incarnations in a run
	above = max(above, w.gone[name])
	w.incs++
	last := w.lastIn[name]
	if back && last >= 2*stride {
		// Choose a number between the last two incarnations. Adding incs makes it unique.
		if inc := last - stride + w.incs; inc > above {
			w.seen.Regress++
			return inc
		}
	}
	w.incs = max(w.incs, above/stride+1)
	w.lastIn[name] = max(last, w.incs*stride)
	return w.incs * stride
}

// startKind says how a node starts.
type startKind uint8

const (
	late      startKind = iota // long after its stop
	soon                       // so soon after its stop that the restart may be a quick one
	firstTime                  // with Config.Bootstrap
)

// start starts a new incarnation of a stopped node, under its stored epoch or else under e. detail
// seeds the random choices; an odd value sets the wall clock back.
func (w *world) start(name ledger.NodeID, e *ledger.Epoch, detail uint64, how startKind, doubt bool) {
	bootstrap := how == firstTime
	rng := sim.NewRand(detail)
	cfg := w.config(name, &rng, detail&1 == 1)
	cfg.Bootstrap, cfg.Doubt = bootstrap, doubt
	cfg.QuickRestart = w.series[name].start(cfg.Inc, cfg.Stored != nil && how == soon)
	if cfg.QuickRestart {
		w.seen.QuickRestart++
	}
	if cfg.Stored != nil {
		e = w.list.epochOf(cfg.Stored.Epoch)
	} else {
		w.countLostWitness(name)
	}
	p := &process{name: name, startedUnder: e}
	p.clock = sim.NewClock(w.t, int64(rng.IntN(1_000_000))*1_000_000)
	l, err := ledger.New(cfg, e, p.clock.At(w.t))
	if err != nil {
		w.fail("start", "n%d: %v", name, err)
		return
	}
	p.l = l
	rho := sim.Rho(w.eps)
	p.clock.SetRate(w.t, sim.Pick(&rng, 0, rho, -rho))
	for u := range w.budgets {
		p.demand[u] = sim.Pick[allocator.Rate](&rng, 0, 0, 60_000, 9_000)
	}
	w.procs[name] = p
	if w.gone[name] > 0 {
		w.seen.ForcedBack++
	}
	w.logf("n%d starts as %d under %v, stored %v, bootstrap %v", name, cfg.Inc, e.ID, cfg.Stored != nil, bootstrap)
	if bootstrap {
		w.persist(p) // without persisted state, the node would have to be bootstrapped again
	}
	w.install(p)
}

// config returns the ledger configuration of a starting node, from its disk and its configuration
// file.
func (w *world) config(name ledger.NodeID, rng *sim.Rand, back bool) ledger.Config {
	w.longest[name] = max(w.longest[name], w.terms[name])
	cfg := ledger.Config{Self: name, Live: liveWindow, EpsPPM: w.eps, Guard: time.Millisecond, Durable: w.hasDisk[name], Directory: w.dir}
	floor := uint64(0)
	if s := w.disks[name]; s != nil {
		floor = s.Incarnation
		if w.mode == chaos.MajorityProof {
			// Mark the stored state as recovering, because only a recovering node needs a strict
			// majority to confirm its restart.
			c := *s
			c.Recovering = true
			s = &c
			w.disks[name] = s
		}
		cfg.Stored = s
		// Sometimes change the configured loan term. A shorter term is allowed only here, where the
		// node has persisted state; without it, the term may only grow.
		if rng.IntN(4) == 0 {
			w.terms[name] = sim.Pick(rng, time.Second, 2*time.Second, 3*time.Second)
		}
	} else {
		w.terms[name] = w.longest[name] // loans of any earlier incarnation may still be running
		if rng.IntN(8) == 0 {
			w.terms[name] = min(4*time.Second, w.terms[name]+time.Second)
		}
	}
	w.longest[name] = max(w.longest[name], w.terms[name])
	cfg.Term = w.terms[name]
	cfg.Inc = w.incarnation(name, floor, back)
	return cfg
}

// kill ends a process.
func (w *world) kill(p *process) {
	w.logf("n%d (%d) dies", p.name, p.l.Incarnation())
	if w.lending(p) {
		w.seen.LentRestart++
	}
	w.stop(p)
	w.procs[p.name] = nil
	saved := w.disks[p.name]
	w.series[p.name].open = p.l.Continuable() && saved != nil && saved.Incarnation == p.l.Incarnation()
}

// amnesia restarts a node that has lost its state with the bootstrap flag, although it has run
// before. As long as the configuration has never changed, the start-up wait (quarantine) that
// Config.Doubt requests makes this safe.
func (w *world) amnesia(name ledger.NodeID, detail uint64) {
	if w.procs[name] != nil || w.disks[name] != nil || len(w.list) > 1 || w.members>>name&1 == 0 {
		return
	}
	w.seen.Amnesia++
	w.start(name, w.list[0].epoch, detail, firstTime, true)
}

// lose deletes the disk of a stopped node, if the protocol's assumptions allow that.
func (w *world) lose(name ledger.NodeID) {
	if w.procs[name] == nil && w.disks[name] != nil && w.mayLoseState(name, true) {
		w.logf("n%d loses its disk", name)
		w.seen.DiskLost++
		w.disks[name] = nil
	}
}

// mayLoseState reports whether the node may crash without breaking an assumption of the protocol:
// every roster in force keeps a member that has its state on disk or whose restart its peers have
// confirmed. It checks the adopted and the active epoch of every node. If disk is true, the
// crashing node also loses its disk.
func (w *world) mayLoseState(name ledger.NodeID, disk bool) bool {
	if !w.knownWithout(w.greatest, name, disk) {
		return false
	}
	for i := range w.nodes {
		if p := w.procs[i]; p != nil {
			if !w.knownWithout(p.l.Epoch(), name, disk) || !w.knownWithout(w.list.epochOf(p.l.Active()), name, disk) {
				return false
			}
		} else if s := w.disks[i]; s != nil {
			if !w.knownWithout(w.list.epochOf(s.Epoch), name, disk) || !w.knownWithout(w.list.epochOf(s.Active), name, disk) {
				return false
			}
		}
	}
	return true
}

// knownWithout reports whether the named node may lose its state as far as epoch e is concerned.
// That is so if another copy of e's state survives at a member, or if e does not involve the node.
func (w *world) knownWithout(e *ledger.Epoch, name ledger.NodeID, disk bool) bool {
	if e == nil || e != w.greatest && e.Position(name) < 0 {
		return true
	}
	for _, m := range e.Roster {
		if s := w.disks[m.ID]; s != nil && !s.Recovering && !(disk && m.ID == name) {
			return true
		}
		if q := w.procs[m.ID]; q != nil && m.ID != name {
			if s := q.l.Standing(); s.Proved && !s.Superseded {
				return true
			}
		}
	}
	return false
}
