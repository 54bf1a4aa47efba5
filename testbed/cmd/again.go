//go:build linux

package main

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

const maxTries = 3

// retryUntilConclusive plays until a run says something about the product, or the tries are used up. The
// last run is the outcome, and lists what broke in those before it.
func retryUntilConclusive(say func(format string, args ...any), runOnce func() evidence.Outcome) evidence.Outcome {
	var discarded []string
	for try := 1; ; try++ {
		o := runOnce()
		if o.Run.Discarded = discarded; try == maxTries || conclusive(&o) {
			return o
		}
		for _, v := range o.Verdicts {
			if !v.Kept {
				discarded = append(discarded, fmt.Sprintf("%s (%s)", v.Claim, v.Measured))
			}
		}
		say("a claim broke while the machine was too busy: try %d of %d", try+1, maxTries)
	}
}

// conclusive reports whether a busy machine cannot explain a run's verdicts. It explains lateness, but
// never an origin that got too much.
func conclusive(o *evidence.Outcome) bool {
	return o.Kept() || len(o.Run.Busy) == 0 ||
		o.Run.Variant == evidence.Subak && !o.Run.Origin.Bound.OK() ||
		slices.ContainsFunc(o.Verdicts, func(v report.Claim) bool { return v.Claim == runCompleted })
}
