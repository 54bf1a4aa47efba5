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

// seen holds the outcomes of a run, each 0 or 1. See [chaos.Counters].
type seen struct {
	Served           int64 `must:"service returned"`
	AllowanceSpent   int64 `must:"an allowance was spent, and not exceeded"`
	RivalsRan        int64 `must:"excused: lineages that were cut off from each other had a limit each"`
	ExcessByProxy    int64 `may:"excused: an allowance was exceeded by a proxy's quota"`
	NeededFirstStart int64 `must:"excused: refuse lost its majority, and the operator repeated the first start"`
	NeededForget     int64 `may:"excused: the status asked for subak forget"`
	GapTrial         int64 `may:"known gap: under refuse, all nodes were unproved during a trial, and the first start was repeated"`
}

// Counters lists one counter for each outcome of a run, followed by one for each pair of features
// that may be in effect together.
func (Runner) Counters() []chaos.Counter {
	all := chaos.Counters(seen{})
	for a, b := range pairs {
		all = append(all, chaos.Counter{Name: fmt.Sprintf("%v with %v", a, b), Must: canMeet(a, b)})
	}
	return all
}

// Run simulates a seed with the given number of faults.
func (Runner) Run(seed uint64, _ chaos.Mode, faults int) chaos.Result {
	w := simulate(seed, faults, nil)
	counts := chaos.Counts(w.seen)
	for a, b := range pairs {
		counts = append(counts, int64(w.met[a]>>b&1))
	}
	return chaos.Result{
		Seed: seed, Profile: w.plan.String(), Steps: int64(faults), Actions: w.Events,
		Virtual: time.Duration(w.Now), Hash: uint64(w.Hash), PeakPPM: w.peak, Seen: counts, Violation: w.Violation,
	}
}

func simulate(seed uint64, faults int, log func(string)) *world {
	r := sim.NewRand(seed)
	w := newWorld(seed, draw(&r), log)
	w.logf("%v", &w.plan)
	w.open()
	if w.rand.Chance(80) { // in the other runs, the faults hit the cluster while it starts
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

// Explain runs a seed again and returns its log.
func (Runner) Explain(seed uint64, _ chaos.Mode, faults int) string {
	var b strings.Builder
	w := simulate(seed, faults, func(line string) { b.WriteString(line + "\n") })
	if err := w.Err(); err != nil {
		fmt.Fprintf(&b, "%v\nreplay: bin/sim --adversary mixed --faults %d --seed %d -v", err, faults, seed)
	}
	return b.String()
}

// Summary formats the totals of the counters. It lists the outcomes and, for each feature, the
// other feature that was least often in effect at the same time, with the number of such runs.
func (Runner) Summary(totals []int64) string {
	var b strings.Builder
	outcomes := chaos.Counters(seen{})
	for i, c := range outcomes {
		fmt.Fprintf(&b, "%8d  %s\n", totals[i], c.Name)
	}
	var runs [features][features]int64
	next := len(outcomes)
	possible := 0
	met := 0
	for x, y := range pairs {
		runs[x][y], runs[y][x] = totals[next], totals[next]
		next++
		if canMeet(x, y) {
			possible, met = possible+1, met+int(min(runs[x][y], 1))
		}
	}
	fmt.Fprintf(&b, "%d of %d possible pairs met while both were in effect. Runs with each feature's rarest partner:\n", met, possible)
	for x := range features {
		rarest := x
		for y := range features {
			isPartner := x != y && canMeet(x, y)
			isFirst := rarest == x
			if isPartner && (isFirst || runs[x][y] < runs[x][rarest]) {
				rarest = y
			}
		}
		fmt.Fprintf(&b, "%8d  %v with %v\n", runs[x][rarest], x, rarest)
	}
	return b.String()
}
