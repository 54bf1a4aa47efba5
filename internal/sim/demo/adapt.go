package demo

import (
	"fmt"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/internal/sim/origin"
)

// adaptSetting makes the nodes lower their rate only in response to the origin's 429s. The latency
// threshold is set too high to trigger, because on a busy machine latency does not reflect the
// origin's load.
const adaptSetting = "{latency: 30s}"

// findingTakes is the time that the nodes get to find the rate of a throttling origin. It does not
// scale with the phase.
const findingTakes = 6 * time.Second

// fullScript returns [script] plus a final phase in which the origin throttles above half of the
// limit. The verdict counts that phase's pages from findingTakes on. How much of the origin's rate
// the nodes use is only reported.
func fullScript(limit int64, scale float64) plan {
	p := script(limit, scale)
	flood := p.phases[slices.IndexFunc(p.phases, func(ph phasePlan) bool { return ph.flood })]
	p.phases = append(p.phases, phasePlan{
		name: "origin", title: "the origin throttles above half of the limit, and the nodes adapt",
		length: time.Duration(16 * scale * float64(time.Second)).Round(seriesBin),
		rates:  flood.rates, kill: -1, start: -1, throttleAbove: limit / 2,
	})
	return p
}

func (p *plan) adapts() bool {
	return slices.ContainsFunc(p.phases, func(ph phasePlan) bool { return ph.throttleAbove > 0 })
}

// Throttling is the result of a phase in which the origin throttled at a rate below the limit.
type Throttling struct {
	ThrottleAbove int64  `json:"takes"` // requests/s
	Arrived       uint64 `json:"arrived"`
	Throttled     uint64 `json:"throttled"`
}

// FirstHalf holds the origin's counts for the first half of the demo phase in which the origin
// throttles, as of the last poll before that phase's midpoint.
type FirstHalf struct {
	Length    time.Duration `json:"length_ns"`
	Arrived   uint64        `json:"arrived"`
	Throttled uint64        `json:"throttled"`
}

// recordFirstHalfLocked updates w.half from an origin report. at is the time of the report,
// relative to the start of the run.
func (w *watcher) recordFirstHalfLocked(r origin.Report, at time.Duration) {
	for i, ph := range w.plan.phases {
		if ph.throttleAbove > 0 && len(r.Phases) == i+2 && at > 0 && at <= ph.length/2 { // the origin's phase 0 precedes the first phase of the plan
			seen := r.Phases[i+1]
			w.half = FirstHalf{at, arrivedIn(seen), seen.Throttled}
		}
		at -= ph.length
	}
}

func arrivedIn(ph origin.PhaseReport) (sum uint64) {
	for _, n := range ph.Arrivals {
		sum += n
	}
	return sum
}

// throttleReferences adjusts the results of the two reference limiters (requests served, by class)
// for an origin that accepts only throttleAbove requests in total. Under the static split every
// class loses the same fraction. The central limiter serves classes by priority.
func throttleReferences(static, ideal []float64, throttleAbove float64) {
	if sent := floats.Sum(static); sent > throttleAbove {
		floats.Scale(throttleAbove/sent, static)
	}
	for k := range ideal {
		ideal[k] = min(ideal[k], throttleAbove)
		throttleAbove -= ideal[k]
	}
}

// describeAdaptation describes the throttling phase, with separate figures for its two halves. The
// nodes can only detect the lower rate after the origin has refused some requests, so a mean over
// the entire phase would mostly reflect the phase's length.
func describeAdaptation(r *Result) (text string) {
	for _, ph := range r.Phases {
		t := ph.Throttling
		if t == nil || t.Arrived == 0 {
			continue
		}
		text += fmt.Sprintf("In the last phase the origin took only %s. Without adapt it would throttle %.0f %%.\n",
			perSecond(float64(t.ThrottleAbove)), 100-percent(float64(t.ThrottleAbove), uint64(r.Limit)))
		first, rest := ph.FirstHalf, time.Duration(ph.Seconds*float64(time.Second))-ph.FirstHalf.Length
		if first.Arrived == 0 || first.Arrived >= t.Arrived { // no poll of the origin succeeded in the first half
			text += fmt.Sprintf("It throttled %.1f %% of what the nodes sent.\n", percent(float64(t.Throttled), t.Arrived))
			continue
		}
		arrived, throttled := t.Arrived-first.Arrived, t.Throttled-first.Throttled
		text += fmt.Sprintf("It throttled %.1f %% in the first %.1f s, while the nodes had to find that rate.\n"+
			"In the other %.1f s it served %s and throttled %.1f %%. The nodes' shares ended at %s.\n",
			percent(float64(first.Throttled), first.Arrived), first.Length.Seconds(), rest.Seconds(),
			perSecond(float64(arrived-throttled)/rest.Seconds()), percent(float64(throttled), arrived), perSecond(ph.SharesLast))
	}
	return text
}
