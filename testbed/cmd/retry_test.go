//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/evidence"
)

func TestOnlyFailuresOnABusyMachineAreRetried(t *testing.T) {
	try := func(kept, busy, withinBound bool) evidence.Outcome {
		o := outcome("a", true, kept)
		o.Run.Origin.Bound.LevelOK = withinBound
		if busy {
			o.Run.Busy = []string{"late"}
		}
		return o
	}
	good, late, failed := try(true, false, true), try(false, true, true), try(false, true, true)
	failed.Verdicts[1].Claim = runCompleted
	for name, c := range map[string]struct {
		tries []evidence.Outcome
		kept  bool
	}{
		"kept on a busy machine":    {[]evidence.Outcome{try(true, true, true)}, true},
		"broken on a quiet machine": {[]evidence.Outcome{try(false, false, true)}, false},
		"above the bound":           {[]evidence.Outcome{try(false, true, false)}, false},
		"did not go through":        {[]evidence.Outcome{failed}, false},
		"late once":                 {[]evidence.Outcome{late, good}, true},
		"always late":               {[]evidence.Outcome{late, late, late}, false},
	} {
		runs := 0
		o := retryUntilConclusive(t.Logf, func() evidence.Outcome {
			if runs++; runs > len(c.tries) {
				return good
			}
			return c.tries[runs-1]
		})
		line, kept := verdict([]evidence.Outcome{o}, 0)
		if runs != len(c.tries) || kept != c.kept || len(o.Run.Discarded) != runs-1 || strings.Contains(line, "1 repeated") != (runs > 1) {
			t.Errorf("%s: ran %d times, discarded %q: %s", name, runs, o.Run.Discarded, line)
		}
	}
}
