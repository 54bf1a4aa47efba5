//go:build linux

package main

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

const maxTries = 3

// retryUntilConclusive repeats a run until its result is [conclusive], at most maxTries times. It
// returns the last run, which lists the expectations that failed in the earlier ones.
func retryUntilConclusive(say func(format string, args ...any), runOnce func() evidence.Outcome) evidence.Outcome {
	var discarded []string
	for try := 1; ; try++ {
		o := runOnce()
		o.Run.Discarded = discarded
		if try == maxTries || conclusive(&o) {
			return o
		}
		for _, v := range o.Verdicts {
			if !v.Kept {
				discarded = append(discarded, fmt.Sprintf("%s (%s)", v.Claim, v.Measured))
			}
		}
		say("an expectation failed while the machine was too busy: try %d of %d", try+1, maxTries)
	}
}

// conclusive reports whether a run's verdicts cannot be blamed on a busy machine. A busy machine
// can explain delays, but never an origin that received more than the bound.
func conclusive(o *evidence.Outcome) bool {
	return o.Kept() || len(o.Run.Busy) == 0 ||
		o.Run.Variant == evidence.Subak && !o.Run.Origin.Bound.OK() ||
		slices.ContainsFunc(o.Verdicts, func(v report.Claim) bool { return v.Claim == runCompleted })
}
