package mixed

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

// world is one run: machines, their processes, the network and the checks' records.
type world struct {
	*engine.World
	plan plan
	rand sim.Rand
	file settings // the operator's configuration file

	machines          []*machine
	replicas          []*machine // the machines on which the orchestrator keeps a process running
	founder           *machine
	running           []*process
	undetectedCrashes []*process // crashed processes whose crash has not been detected yet
	deploy            *deploy
	healing           bool  // the faults are over
	disturbedAt       int64 // the last time at which a link was cut or lossy
	started           int   // number of processes started so far
	faults            faults
	store             store

	lineages []*lineageState
	admitted [budgets]int64 // units that an allowance must cover, over all lineages
	// spentByProxy counts the units of the budget named "api" that proxies spent without reporting
	// them, or beyond their node's part of the allowance.
	spentByProxy int64

	crashedAt int64
	lasting   set // features that are in effect until a fault ends them
	effect    set // features that were in effect since the last beat
	met       pairCoverage
	seen      seen
	peak      int64 // the highest sum of a lineage's shares, in ppm of its limit
}

const (
	// beat is the interval between two rounds of requests, and between two steps of each simulated
	// process.
	beat  = int64(500 * time.Millisecond)
	delay = int64(2 * time.Millisecond) // one-way packet delay
	guard = 25 * time.Millisecond
	eps   = 10_000 // clock drift tolerance, in ppm
)

func newWorld(seed uint64, p plan, log func(string)) *world {
	s := engine.Setup{
		Seed: seed, Tick: p.tick, GapMin: p.tick / 5, Term: p.term, EpsPPM: eps, Guard: guard,
		RhoPPM: 100, TurnLag: int64(p.tick / 5), TimerMin: p.tick / 2, JitterPercent: 50,
	}
	if p.drift {
		s.RhoPPM, s.ExtremeDrift = sim.Rho(eps)-1, true
	}
	w := &world{
		World: engine.New(s), plan: p, rand: sim.NewRand(seed ^ 0x6d69786564), crashedAt: -int64(time.Hour),
		file: settings{limit: limit, named: p.named, amounts: p.amounts},
	}
	w.CustomCheck = w.checkAfterTurn
	w.Net.Cut = w.faults.cut
	w.Log = log
	for range p.nodes {
		w.replicas = append(w.replicas, w.newMachine())
	}
	w.founder = w.replicas[0]
	w.beat()
	return w
}

func (w *world) newMachine() *machine {
	// As with pods, the order of the names is unrelated to the order of creation.
	h := w.AddHost(fmt.Sprintf("%c%d", 'a'+w.rand.IntN(26), len(w.machines)), delay)
	h.Durable = w.plan.disks == allDisks || w.plan.disks == someDisks && len(w.machines)%2 == int(w.Setup.Seed%2)
	h.Clock = sim.NewClock(w.Now, w.rand.Int64N(int64(time.Hour)))
	h.Clock.SetRate(w.Now, w.Setup.DrawRate(&w.rand))
	h.Wall = time.Date(2027, 3, 14, 12, 0, 0, 0, time.UTC).UnixMilli() - core.WallOrigin + w.rand.Int64N(200)
	m := &machine{Host: h, w: w}
	w.machines = append(w.machines, m)
	return m
}

func (w *world) beat() {
	w.watchLinks()
	for _, p := range slices.Clone(w.running) {
		if p.Paused == 0 {
			p.step()
		}
	}
	for _, m := range w.machines {
		m.spendQuota()
	}
	if w.deploy != nil {
		w.advance(w.deploy)
	}
	w.followCounts()
	w.checkLineages()
	w.noteEffects()
	w.after(time.Duration(beat), w.beat)
}

func (w *world) noteEffects() {
	e := w.effect | w.lasting
	w.effect = 0
	for _, p := range w.running {
		e |= p.effects()
	}
	e.add(crash, w.Now-w.crashedAt < int64(w.plan.removeAfter))
	e.add(rolling, w.deploy != nil)
	if w.lasting.has(zero) && len(w.running) > 0 && w.serves() {
		w.lasting = 0
	}
	e.add(loss, w.Net.Loss > 0)
	if len(w.running) > 0 {
		e.add(list, !w.plan.auto)
		e.add(auto, w.plan.auto)
		e.add(w.plan.disks, true)
		e.add(drift, w.plan.drift)
	}
	w.met.note(e)
}

func (w *world) after(d time.Duration, do func()) { w.At(w.Now+int64(d), engine.Custom, do) }

// await runs the world until done returns true, and reports whether that happened within the given
// time.
func (w *world) await(most time.Duration, done func() bool) bool {
	for end := w.Now + int64(most); w.Violation == nil && w.Now < end; w.Run(time.Duration(beat)) {
		if done() {
			return true
		}
	}
	return false
}

// logf adds a line to the run's log, if logging is enabled.
func (w *world) logf(format string, args ...any) {
	if w.Log != nil {
		w.Log(fmt.Sprintf("%v * %s", time.Duration(w.Now), fmt.Sprintf(format, args...)))
	}
}
