package status

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
)

func fractionOf(ppm int64) float64 { return float64(ppm) / adapt.One }

// percentWords formats parts per million as a percentage. It rounds down, so that a lowered limit
// never reads as 100 %.
func percentWords(ppm int64) string {
	if ppm < adapt.One/10 {
		return fmt.Sprintf("%g %%", float64(ppm/1000)/10)
	}
	return fmt.Sprintf("%d %%", ppm/10_000)
}

// wallTime converts a timestamp of the monotonic lease clock to wall-clock time.
func (v *view) wallTime(at int64) time.Time {
	return time.Now().Add(time.Duration(at - v.Now)).Round(time.Second)
}

// adaptStatus returns the state of a budget's adaptive limit, or nil if the budget does not use
// adapt.
func (v *view) adaptStatus(b *core.Budget) *api.Adapt {
	s, ok := v.Core.Adapting().State(b)
	if !ok {
		return nil
	}
	limit, unit := Units(b.Doc.Spec.Budget), v.shownUnit(b)
	a := &api.Adapt{
		Factor: fractionOf(s.Factor), Rate: limit * fractionOf(s.Factor), Why: s.Reason.String(), Throttled: fractionOf(s.Throttled),
		LatencyMillis: 1000 * s.Latency.Seconds(), BaselineMillis: 1000 * s.Baseline.Seconds(), Seen: seenWords(&s),
	}
	if s.Factor >= adapt.One {
		a.Words = "the whole limit is in force"
		return a
	}
	a.Since = v.wallTime(s.Since)
	since := api.TimeWords(a.Since, time.Now())
	if s.Reason == adapt.Paused {
		a.Until = v.wallTime(s.Until)
		a.Words = fmt.Sprintf("nothing is admitted for another %v s, because %s; lowered since %s",
			math.Ceil(max(time.Duration(s.Until-v.Now), 1).Seconds()), s.Reason.Words(), since) + v.nonAdaptingWords(b)
		return a
	}
	least := ""
	if s.Factor <= b.Adapt.MinPPM {
		least = ", which is adapt.min"
	}
	a.Words = fmt.Sprintf("lowered to %s (%s of the limit%s) since %s, because %s", api.RateWords(a.Rate, unit), percentWords(s.Factor), least, since, s.Reason.Words()) +
		v.nonAdaptingWords(b)
	if a.Seen == "" {
		a.Seen = "no frontend has lately seen the origin serve or throttle a request"
	}
	return a
}

// nonAdaptingPeers returns the roster positions of the live peers that do not apply a budget's
// adaptively lowered limit. Their config epoch does not enable adapt for the budget.
func (v *view) nonAdaptingPeers(b *core.Budget) (positions []int) {
	if s, _ := v.Core.Adapting().State(b); s.Factor >= adapt.One {
		return nil
	}
	for i := range v.ledger.Members {
		if m := &v.ledger.Members[i]; !m.Self && m.Live && m.Epoch != v.ledger.Epoch && v.Core.Adapting().OffUnder(m.Epoch, b) {
			positions = append(positions, i)
		}
	}
	return positions
}

func (v *view) nonAdaptingWords(b *core.Budget) string {
	var names []string
	for _, i := range v.nonAdaptingPeers(b) {
		names = append(names, v.Core.NodeName(v.ledger.Members[i].Node))
	}
	if names == nil {
		return ""
	}
	return fmt.Sprintf("; nothing is lowered at %s (no adapt during this change), so the other nodes lower their rates further", Names(names))
}

// logLowered logs when the adaptive limit (adapt) lowers a budget below 90 % of its configured
// limit, and when the full limit is restored. Without the 90 % threshold, a limit that fluctuates
// just under 100 % would flood the log.
func (b *Reporter) logLowered(v *view) {
	was := b.lowered
	b.lowered = nil
	for _, budget := range v.Core.Budgets() {
		s, _ := v.Core.Adapting().State(budget)
		switch said := slices.Contains(was, budget.Name); {
		case said && s.Factor >= adapt.One:
			b.log.Info("the whole limit is back", "budget", budget.Name)
		case said:
			b.lowered = append(b.lowered, budget.Name)
		case s.Factor < adapt.One*9/10:
			b.lowered = append(b.lowered, budget.Name)
			b.log.Warn("adapt lowers a limit", "budget", budget.Name, "factor", fractionOf(s.Factor), "because", s.Reason.Words())
		}
	}
}

func seenWords(s *adapt.State) string {
	if s.Latency == 0 && s.Throttled == 0 {
		return ""
	}
	words := "the origin throttled " + percentWords(s.Throttled) + " of the latest requests"
	if s.Throttled == 0 {
		words = "the origin served all of the latest requests at the present rate"
	}
	if s.Latency > 0 {
		words += ", and answered in " + latencyWords(s.Latency)
	}
	if s.Latency > 0 && s.Baseline > 0 {
		words += " (" + latencyWords(s.Baseline) + " without a queue)"
	}
	return words
}

func latencyWords(d time.Duration) string {
	switch {
	case d >= time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d >= 10*time.Millisecond:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f ms", 1000*d.Seconds())
}

// throttledFault is zero unless the origin server is throttling requests that this budget has admitted,
// and the budget has no adaptive limit (adapt).
func (v *view) throttledFault(b *core.Budget) fault.Fault {
	t, ok := v.Core.Adapting().Throttling(b)
	if !ok {
		return fault.Fault{}
	}
	return fault.New("the origin throttles %s of what this node admits of budget %s, since %s, so its capacity is below the limit",
		percentWords(t.Fraction), b.Name, api.TimeWords(v.wallTime(t.Since), time.Now())).WithFix("set adapt: true on the budget, or lower its limit").WithID(b.Name)
}

func (v *view) throttledAlarms() []api.Alarm {
	var faults []fault.Fault
	for _, b := range v.Core.Budgets() {
		if f := v.throttledFault(b); !f.IsZero() {
			faults = append(faults, f)
		}
	}
	return api.AlarmOf(api.AlarmThrottled, faults...)
}

// originWords returns the sentences of subak explain on how the origin's capacity restricts class k
// at the node with roster position i.
func (v *view) originWords(b *core.Budget, k, i int, node string) (words []string) {
	unit := v.shownUnit(b)
	s := api.Budget{ShedTo: Units(b.ShedTo()), Adapt: v.adaptStatus(b)}
	if a := s.Adapt; a != nil {
		words = append(words, "By adapt, "+a.Words+".")
		if s.Lowered() && a.Factor > 0 {
			words[0] = "By adapt, the budget is " + a.Words + "."
		}
		if a.Seen != "" {
			words = append(words, "Over all nodes, "+a.Seen+".")
		}
	}
	if s.ShedBySteering() {
		words = append(words, fmt.Sprintf("The healthy backends can take only %s, so %s enforces at most %s over all classes.",
			api.RateWords(s.ShedTo, unit), node, api.RateWords(Units(b.ShedTarget(i)), unit)))
	} else if s.ShedTo > 0 && !slices.Contains(v.nonAdaptingPeers(b), i) {
		words = append(words, fmt.Sprintf("So %s enforces at most %s over all classes, whatever its target.", node, api.RateWords(Units(b.ShedTarget(i)), unit)))
		if b.Classes() > 1 && !b.Paused() {
			words = append(words, fmt.Sprintf("The lowest class is reduced first, which leaves this class about %s.", api.RateWords(Units(b.ShedTargets()[k*len(b.Total)+i]), unit)))
		}
	}
	if throttled := v.throttledFault(b).String(); throttled != "" {
		words = append(words, "Alarm: "+throttled+".")
	}
	return words
}

// adaptFamilies returns the metrics of adaptive limits, which have series only for budgets with
// adapt.
func adaptFamilies() []Family[Scrape] {
	budget := Each(func(s *Scrape, f func(*api.Adapt, ...string)) {
		for i := range s.Budgets {
			if b := &s.Budgets[i]; b.Adapt != nil {
				f(b.Adapt, b.Name)
			}
		}
	}, "budget")
	return []Family[Scrape]{
		budget("adapt_factor_ratio", "Fraction of the configured limit that adapt allows: 1 is the full limit, and 0 means that traffic is paused.", func(a *api.Adapt) float64 { return a.Factor }),
		NewFamily("adapt_since_timestamp_seconds", "Unix time since which adapt has lowered the limit; absent at the full limit. The label why is throttling, queueing, stated, loaded, paused or recovering.", func(s *Scrape, add Add) {
			for i := range s.Budgets {
				if b := &s.Budgets[i]; b.Lowered() {
					add(float64(b.Adapt.Since.Unix()), b.Name, b.Adapt.Why)
				}
			}
		}, "budget", "why"),
	}
}
