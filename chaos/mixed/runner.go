package mixed

import (
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

// Faults is the usual number of faults in a run.
const Faults = 4

// Runner is the mixed campaign as a [chaos.Runner]. It has no modes.
type Runner struct{}

// Name returns the adversary's name.
func (Runner) Name() string { return "mixed" }

// Each counter counts runs.
const (
	served = iota
	allowanceSpent
	rivalsRan
	excessByRivals
	excessByLostMemory
	excessByProxy
	neededFirstStart
	neededForget
	neededUpgrade
	gapTrial
	counters
)

// Counters lists the outcomes of a run, and then all pairs of features.
func (Runner) Counters() []chaos.Counter {
	all := []chaos.Counter{
		served:             {Name: "service returned", Must: true},
		allowanceSpent:     {Name: "an allowance was spent, and not exceeded", Must: true},
		rivalsRan:          {Name: "excused: lineages that were cut off from each other had a limit each", Must: true},
		excessByRivals:     {Name: "excused: such lineages exceeded an allowance together"},
		excessByLostMemory: {Name: "excused: an allowance was exceeded by counts that no survivor knew"},
		excessByProxy:      {Name: "excused: an allowance was exceeded by a proxy's quota"},
		neededFirstStart:   {Name: "excused: refuse lost its majority, and the operator repeated the first start", Must: true},
		neededUpgrade:      {Name: "excused: released nodes cannot merge, and the operator upgraded them"},
		gapTrial:           {Name: "known gap: under refuse, all nodes were unproved during a trial, and the first start was repeated"},
		neededForget:       {Name: "excused: the status asked for subak forget"},
	}
	for a, b := range pairs {
		all = append(all, chaos.Counter{Name: fmt.Sprintf("%v with %v", a, b), Must: canMeet(a, b)})
	}
	return all
}

// Run simulates a seed with the given number of faults.
func (Runner) Run(seed uint64, _ chaos.Mode, faults int) chaos.Result {
	w := play(seed, faults, nil)
	seen := w.seen[:]
	for a, b := range pairs {
		seen = append(seen, int64(w.met[a]>>b&1))
	}
	return chaos.Result{
		Seed: seed, Profile: w.plan.String(), Nodes: w.plan.nodes, Steps: int64(faults), Actions: w.Events,
		Virtual: time.Duration(w.Now), Hash: uint64(w.Hash), PeakPPM: w.peak, Seen: seen, Violation: w.Violation,
	}
}

func play(seed uint64, faults int, log func(string)) *world {
	r := sim.NewRand(seed)
	w := newWorld(seed, draw(&r), log)
	w.logf("%v", &w.plan)
	w.open()
	if w.rand.Chance(80) { // otherwise the faults hit the start
		w.await(w.returnsWithin(), w.serves)
	}
	if seed%4 == 3 {
		w.makeRivals()
	}
	for range faults {
		if w.Violation == nil {
			w.disturb()
			w.Run(w.span())
		}
	}
	if w.Violation == nil {
		w.heal()
	}
	w.countExcess()
	return w
}

// Explain runs a seed again and tells its story.
func (Runner) Explain(seed uint64, _ chaos.Mode, faults int) string {
	var b strings.Builder
	w := play(seed, faults, func(line string) { b.WriteString(line + "\n") })
	if err := w.Err(); err != nil {
		fmt.Fprintf(&b, "%v\nreplay: bin/sim --adversary mixed --faults %d --seed %d -v", err, faults, seed)
	}
	return b.String()
}

// Summary prints the totals of the counters: the outcomes, and for each feature the runs in
// which it met its rarest partner.
func (r Runner) Summary(totals []int64) string {
	var b strings.Builder
	for i, c := range r.Counters()[:counters] {
		fmt.Fprintf(&b, "%8d  %s\n", totals[i], c.Name)
	}
	var runs [features][features]int64
	next, possible, met := counters, 0, 0
	for x, y := range pairs {
		runs[x][y], runs[y][x] = totals[next], totals[next]
		if next++; canMeet(x, y) {
			possible, met = possible+1, met+int(min(runs[x][y], 1))
		}
	}
	fmt.Fprintf(&b, "%d of %d possible pairs met while both were in effect. Runs with each feature's rarest partner:\n", met, possible)
	for x := range features {
		rarest := x
		for y := range features {
			if x != y && canMeet(x, y) && (rarest == x || runs[x][y] < runs[x][rarest]) {
				rarest = y
			}
		}
		fmt.Fprintf(&b, "%8d  %v with %v\n", runs[x][rarest], x, rarest)
	}
	return b.String()
}
