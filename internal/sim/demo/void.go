package demo

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

// Thresholds for a meaningful demo run. A run that misses one of them is reported as void
// (inconclusive).
const (
	minFlood         = 1.2  // minimum requests decided during a flood, as a multiple of the limit
	minAdmitted      = 0.8  // requests admitted relative to the central limiter, with all nodes up
	maxLate          = 0.10 // fraction of requests sent later than lateAfter
	lateAfter        = 100 * time.Millisecond
	maxSpread        = time.Second // a larger variation in transit time would loosen the bound of a 10 s window by over 10 %
	maxLost          = 0.01        // fraction of a phase's requests lost with all nodes up
	minCompletePolls = 0.5         // fraction of status polls in which every live node responded
)

// voidReasons returns the reasons why the run cannot show whether the budget was enforced, if any.
func voidReasons(r *Result, p *plan, e evidence) []string {
	var why []string
	because := func(format string, args ...any) { why = append(why, fmt.Sprintf(format, args...)) }
	for i, ph := range r.Phases {
		voidPhase(p.phases[i], ph, float64(r.Limit), lostToNextKill(p, &e.load, i), because)
	}
	why = append(why, tooBusy(r.Late+r.Overflow, r.Offered, r.Spread)...)
	if r.Arrived < r.Admitted {
		because("%s requests were reported as admitted, but only %s reached the origin", comma(int(r.Admitted)), comma(int(r.Arrived)))
	}
	if n := e.origin.Dropped + e.origin.Evicted; n > 0 {
		because("the origin could not record %d arrivals", n)
	}
	if r.BackAfter == 0 && slices.ContainsFunc(p.phases, func(ph phasePlan) bool { return ph.start >= 0 }) {
		because("the killed node was never ready again")
	}
	return why
}

// lostToNextKill returns the requests of a phase that failed at the node that is killed when the phase
// ends. A whole page may be waiting there for tokens.
func lostToNextKill(p *plan, l *load.Report, phase int) (n uint64) {
	if next := phase + 1; next < len(p.phases) && p.phases[next].kill >= 0 {
		for k := range p.classes {
			n += l.Streams[k*len(p.nodes)+p.phases[next].kill].Cells[phase].Failed()
		}
	}
	return n
}

func voidPhase(plan phasePlan, ph PhaseResult, limit float64, excused uint64, because func(string, ...any)) {
	var sum classSum
	sum.add(ph.Classes...)
	offered := sum.offered
	admitted := sum.admitted
	lost := sum.lost
	ideal := sum.ideal
	if plan.flood && float64(offered-lost) < minFlood*limit*ph.Seconds {
		because("%s: only %s requests reached a node in %.1f s: no flood", ph.Name, comma(int(offered-lost)), ph.Seconds)
	}
	if len(ph.Windows) == 0 {
		because("%s: the origin did not see this phase", ph.Name)
	}
	if ph.Polls == 0 || float64(ph.PollsFull) < minCompletePolls*float64(ph.Polls) {
		because("%s: only %d of %d polls of the nodes were complete", ph.Name, ph.PollsFull, ph.Polls)
	}
	switch {
	case plan.kill >= 0 && lost == 0:
		because("%s: no request to the killed node failed", ph.Name)
	case plan.down, plan.throttleAbove > 0:
	case float64(admitted) < minAdmitted*ideal:
		because("%s: only %s of some %s requests were admitted", ph.Name, comma(int(admitted)), comma(int(ideal)))
	case float64(lost-excused) > maxLost*float64(offered):
		because("%s: %s requests got lost with all nodes up (%s)", ph.Name, comma(int(lost)), kinds(sum.errors))
	}
}

func tooBusy(late, offered uint64, spread time.Duration) (why []string) {
	if part := float64(late) / float64(max(1, offered)); part > maxLate {
		why = append(why, fmt.Sprintf("the generator was late with %.0f %% of the requests: this machine is too busy", 100*part))
	}
	if spread > maxSpread {
		why = append(why, fmt.Sprintf("one request in a thousand took %s to the origin: this machine is too busy", short(spread)))
	}
	return why
}
