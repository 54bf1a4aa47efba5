package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// A series has up to Steps intervals of the length Step.
const (
	Step  = 2 * time.Second
	Steps = int(5 * time.Minute / Step)
)

// Focus returns the limit to chart: the one that refuses most, or else the last one that refused, or
// else a budget with traffic, or else the first. The reports' series must be those of shown. The result is
// zero if there are no limits.
func Focus(in Input, shown Subject) Subject {
	return cmp.Or(worstOf(in, shown), busyOf(in, shown), firstOf(in.Status))
}

// worstOf stays with shown unless another limit is clearly worse, so that the chart does not alternate
// between two floods.
func worstOf(in Input, shown Subject) Subject {
	const clearlyWorse = 2
	var first Subject
	weights := map[Subject]float64{}
	for _, r := range rowsOf(in.Reports) {
		if r.Kind != api.OfListener && (r.isTrouble() || r.Shadow) {
			first = cmp.Or(first, r.Subject)
			weights[r.Subject] += r.weight
		}
	}
	if weights[shown] > 0 && clearlyWorse*weights[shown] >= weights[first] {
		return shown
	}
	latest, _ := latestRefusals(in.Reports)
	return cmp.Or(first, latest)
}

// busyOf avoids an empty chart, as after the crash of the only node that refused. It stays with shown while that has a past.
func busyOf(in Input, shown Subject) Subject {
	hasPast := slices.ContainsFunc(in.Reports, func(r Report) bool { return len(r.Series.Admitted) > 0 })
	if hasPast && shown.Kind == api.OfBudget && in.Status.Budget(shown.Name) != nil {
		return shown
	}
	if at := slices.IndexFunc(in.Status.Budgets, func(b api.Budget) bool { return b.SumOffered > 0 }); at >= 0 {
		return Subject{api.OfBudget, in.Status.Budgets[at].Name}
	}
	return Subject{}
}

func firstOf(s *api.Status) Subject {
	switch {
	case len(s.Budgets) > 0:
		return Subject{api.OfBudget, s.Budgets[0].Name}
	case s.Keys != nil && len(s.Keys.Limits) > 0:
		return Subject{api.OfKeyLimit, s.Keys.Limits[0].Name}
	}
	return Subject{}
}

// ChartOf adds up the reports' series, which must be those of limit. It returns nil for the zero limit.
func ChartOf(in Input, limit Subject) *api.Chart {
	if limit.Name == "" {
		return nil
	}
	t := &table{in: in}
	c := &api.Chart{Kind: limit.Kind, Name: limit.Name, Title: capitalized(t.limitName(limit)), Unit: "/s", StepSeconds: int(Step / time.Second)}
	if b := t.budget(limit); b != nil {
		c.Unit, c.PeriodSeconds = b.Unit, b.PeriodSeconds
		c.Title += ", over all nodes"
	} else {
		c.Title += ", over all keys and nodes"
	}
	if len(in.Missing) > 0 {
		c.Title += " that answer"
	}
	steps := int(in.Status.Uptime / Step.Seconds())
	for i := range in.Reports {
		steps = max(steps, len(in.Reports[i].Series.Admitted), len(in.Reports[i].Series.Refused))
	}
	c.Admitted = sumOf(in.Reports, min(steps, Steps), func(s Series) []float64 { return s.Admitted })
	c.Refused = sumOf(in.Reports, min(steps, Steps), func(s Series) []float64 { return s.Refused })
	c.Gap = gapOf(in, len(c.Admitted))
	return c
}

// Presence says when a peer was first and last seen running.
type Presence struct {
	Node              string
	FirstAgo, LastAgo time.Duration
}

// gapOf returns the part of a chart that lacks the past of some node, or nil. Without that mark, the sum of
// the other nodes would pass for the cluster's past, and a crash would show no drop.
func gapOf(in Input, steps int) *api.ChartGap {
	recorded := map[string]time.Duration{}
	for i := range in.Reports {
		recorded[in.Reports[i].Node] = time.Duration(in.Reports[i].SeriesSeconds) * time.Second
	}
	silences := map[string]time.Duration{} // gossip takes much longer to declare a node dead
	for i := range in.Status.Members {
		if m := &in.Status.Members[i]; !m.Live {
			silences[m.Name] = time.Duration(m.AgeMillis) * time.Millisecond
		}
	}
	age, lacking := steps, []string(nil)
	lacks := func(node string, since time.Duration) {
		if from := int(since / Step); from < steps {
			age, lacking = min(age, from), append(lacking, node)
		}
	}
	for _, p := range in.Presences {
		switch span, responds := recorded[p.Node]; {
		case !responds:
			lacks(p.Node, max(p.LastAgo, silences[p.Node]))
		case span > 0 && span < p.FirstAgo-Step: // it has restarted
			lacks(p.Node, span)
		}
	}
	// The judging node cannot know who ran before its start. The peers' series reach further back only if there was traffic.
	if own := recorded[in.Status.Node]; own > 0 && int(own/Step)+1 < steps {
		lacks(in.Status.Node, own)
	}
	if lacking == nil {
		return nil
	}
	return &api.ChartGap{Age: age, Words: "Partial: lacks " + listWords(lacking)}
}

// sumOf adds the intervals of equal age, so the nodes need no common clock.
func sumOf(reports []Report, steps int, of func(Series) []float64) []float64 {
	sums := make([]float64, steps)
	for age := range sums {
		for i := range reports {
			if rates := of(reports[i].Series); age < len(rates) {
				sums[age] += rates[age]
			}
		}
		sums[age] = Round(sums[age])
	}
	return sums
}
