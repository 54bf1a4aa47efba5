package demo

import (
	"fmt"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/internal/sim/origin"
)

// adaptSetting follows only the origin's 429s. On a busy machine, latency says nothing of the origin.
const adaptSetting = "{latency: 30s}"

// fullScript is script with a last phase, in which the origin takes half of the limit. How well
// the nodes follow it is shown and not judged: that takes seconds, which a short phase lacks.
func fullScript(limit int64, scale float64) plan {
	p := script(limit, scale)
	flood := p.phases[slices.IndexFunc(p.phases, func(ph phasePlan) bool { return ph.flood })]
	p.phases = append(p.phases, phasePlan{
		name: "origin", title: "the origin throttles above half of the limit, and the nodes adapt",
		length: time.Duration(10 * scale * float64(time.Second)).Round(seriesBin),
		rates:  flood.rates, kill: -1, start: -1, throttleAbove: limit / 2,
	})
	return p
}

func (p *plan) adapts() bool {
	return slices.ContainsFunc(p.phases, func(ph phasePlan) bool { return ph.throttleAbove > 0 })
}

// Throttling is what became of a phase in which the origin took less than the limit.
type Throttling struct {
	ThrottleAbove int64  `json:"takes"` // requests/s
	Arrived       uint64 `json:"arrived"`
	Throttled     uint64 `json:"throttled"`
}

// FirstHalf is what a throttling origin had seen of a phase at the last poll before its middle.
type FirstHalf struct {
	Length    time.Duration `json:"length_ns"`
	Arrived   uint64        `json:"arrived"`
	Throttled uint64        `json:"throttled"`
}

// recordFirstHalfLocked takes in a report of the origin, which arrived at a time since the run's start.
func (w *watcher) recordFirstHalfLocked(r origin.Report, at time.Duration) {
	for i, ph := range w.plan.phases {
		if ph.throttleAbove > 0 && len(r.Phases) == i+2 && at > 0 && at <= ph.length/2 { // the origin has a phase before the first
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

// throttleReferences lowers what the references serve of each class to what the origin takes. The
// static split does not know of it, so every class loses the same part. The ideal serves by priority.
func throttleReferences(static, ideal []float64, throttleAbove float64) {
	if sent := floats.Sum(static); sent > throttleAbove {
		floats.Scale(throttleAbove/sent, static)
	}
	for k := range ideal {
		ideal[k] = min(ideal[k], throttleAbove)
		throttleAbove -= ideal[k]
	}
}

// describeAdaptation keeps the halves of the phase apart. No node can know of the lower rate before the
// origin has refused some requests, so a mean of the whole would mostly say how short the phase is.
func describeAdaptation(r *Result) (text string) {
	for _, ph := range r.Phases {
		t := ph.Throttling
		if t == nil || t.Arrived == 0 {
			continue
		}
		text += fmt.Sprintf("In the last phase the origin took only %s. Without adapt it would throttle %.0f %%.\n",
			perSecond(float64(t.ThrottleAbove)), 100-percent(float64(t.ThrottleAbove), uint64(r.Limit)))
		first, rest := ph.FirstHalf, time.Duration(ph.Seconds*float64(time.Second))-ph.FirstHalf.Length
		if first.Arrived == 0 || first.Arrived >= t.Arrived { // the origin answered no poll in time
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
