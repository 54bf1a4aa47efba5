package demo

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/report"
)

// WindowResult describes the time window of one length that had the most arrivals.
type WindowResult struct {
	Window time.Duration `json:"window_ns"`
	Peak   int           `json:"peak"`   // all arrivals
	Prompt int           `json:"prompt"` // arrivals whose transit time was at most ChangesResult.Spread
	Bound  int           `json:"bound"`
}

// used returns the window's arrivals, excluding the slow ones, as a fraction of its bound.
func (w WindowResult) used() float64 {
	if w.Bound == 0 {
		return 0
	}
	return float64(w.Prompt) / float64(w.Bound)
}

// windows returns, for each window length, the window with the most arrivals among those that ended
// in the given phase of the origin. Each comes with its bound at the given limit.
func (p plan) windows(seen origin.Report, j origin.CheckResult, phase int, limit int64) (all []WindowResult) {
	p.limit = limit
	for w, length := range seen.Windows {
		if phase < len(seen.Phases) && phase < len(j.Peaks) {
			all = append(all, WindowResult{length, seen.Phases[phase].Peaks[w], j.Peaks[phase][w], p.bound(length, j.Expectation.Spread)})
		}
	}
	return all
}

// arrivals returns the origin's report, and the result of checking its arrivals against the plan's
// limit.
func (c *cluster) arrivals(ctx context.Context) (seen origin.Report, j origin.CheckResult, err error) {
	if seen, err = c.origin.Report(ctx); err == nil {
		j, err = c.origin.Check(ctx, origin.Expectation{Limit: c.plan.limit, Burst: c.plan.burst, Slots: int64(c.plan.extra()), Spread: seen.Transit.P999})
	}
	return seen, j, err
}

// halfSeconds returns the origin's arrivals/s for each complete half second.
func halfSeconds(r origin.Report) []float64 {
	if r.Bin <= 0 {
		return nil
	}
	bins := int(r.Elapsed / r.Bin)
	per := max(1, int(500*time.Millisecond/r.Bin))
	var all []float64
	for b := 0; b+per <= bins; b += per {
		n := uint32(0)
		for _, series := range r.Series {
			for _, v := range series[min(b, len(series)):min(b+per, len(series))] {
				n += v
			}
		}
		all = append(all, float64(n)/(time.Duration(per)*r.Bin).Seconds())
	}
	return all
}

// A run that misses one of these thresholds is void (inconclusive).
const (
	maxLate   = 0.10 // fraction of requests sent later than lateAfter
	lateAfter = 100 * time.Millisecond
	maxSpread = time.Second // a larger variation in transit time would loosen the bound of a 10 s window by over 10 %
)

func tooBusy(late, offered uint64, spread time.Duration) (why []string) {
	if part := float64(late) / float64(max(1, offered)); part > maxLate {
		why = append(why, fmt.Sprintf("the generator was late with %.0f %% of the requests: this machine is too busy", 100*part))
	}
	if spread > maxSpread {
		why = append(why, fmt.Sprintf("one request in a thousand took %s to the origin: this machine is too busy", short(spread)))
	}
	return why
}

func (w WindowResult) peakOverBound() string { return comma(w.Prompt) + " / " + comma(w.Bound) }

func problems(broken, void []string) (text string) {
	for _, line := range slices.Concat(broken, void) {
		text += "! " + line + "\n"
	}
	return text
}

func count(n uint64) string { return comma(int(n)) }

// short formats a duration, rounded for display.
func short(d time.Duration) string {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= 10*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Microsecond).String()
}

func more(n int) string {
	if n <= 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", n)
}

func comma(n int) string { return report.Count(float64(n)) }

func perSecond(v float64) string { return comma(int(v+0.5)) + "/s" }
