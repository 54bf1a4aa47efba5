package refusals

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// sampleGap bounds how often requests for a report make a node read its counters.
const sampleGap = 250 * time.Millisecond

// recorder keeps the increases of a node's counters: all of them for a few seconds, and the traffic
// of each limit for minutes. Counters that stand still take no memory. It is safe for concurrent use.
type recorder struct {
	began  time.Time
	mu     sync.Mutex
	read   func() counts
	last   counts
	lastAt time.Time
	recent []interval // oldest first

	open   map[overview.Subject]api.Rates // the amounts of the series' current step
	openAt time.Time
	series map[overview.Subject]*overview.Series
}

// interval has the increases from one sample to the next.
type interval struct {
	from      time.Time
	increases counts
}

func newRecorder(now time.Time, read func() counts) *recorder {
	return &recorder{read: read, began: now, lastAt: now, openAt: now, open: map[overview.Subject]api.Rates{}, series: map[overview.Subject]*overview.Series{}}
}

func (r *recorder) sampleLocked(now time.Time) {
	current, increases := r.read(), counts{}
	for c, n := range current {
		if n > r.last[c] { // a counter that has fallen was replaced
			increases[c] = n - r.last[c]
		}
	}
	// An overview may be cached, and must not reach further back than its span even then.
	r.recent = slices.DeleteFunc(r.recent, func(i interval) bool { return now.Sub(i.from) > overview.Span-cacheTTL })
	r.recent = append(r.recent, interval{r.lastAt, increases})
	r.last, r.lastAt = current, now
	for c, n := range increases {
		if limit, charted := c.charted(); charted {
			sum := r.open[limit]
			sum.Add(c.ratesOf(float64(n)))
			r.open[limit] = sum
		}
	}
}

// step takes a sample, and adds one step to every series. It returns the limits with notable refusals in that step.
func (r *recorder) step(now time.Time) (refusing map[overview.Subject]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sampleLocked(now)
	refusing = map[overview.Subject]bool{}
	for limit, amounts := range r.open {
		if overview.Notable(amounts.Refused, amounts.Admitted+amounts.Refused) {
			refusing[limit] = true
		}
		if r.series[limit] == nil {
			r.series[limit] = &overview.Series{}
		}
	}
	seconds := max(now.Sub(r.openAt), overview.Step/2).Seconds()
	for limit, s := range r.series {
		s.Admitted = prepend(s.Admitted, r.open[limit].Admitted/seconds)
		s.Refused = prepend(s.Refused, r.open[limit].Refused/seconds)
	}
	maps.DeleteFunc(r.series, func(_ overview.Subject, s *overview.Series) bool { return len(s.Admitted)+len(s.Refused) == 0 })
	clear(r.open)
	r.openAt = now
	return refusing
}

// prepend adds a step, and drops what is too old and the zeros at the end.
func prepend(rates []float64, rate float64) []float64 {
	rates = slices.Insert(rates[:min(len(rates), overview.Steps-1)], 0, overview.Round(rate))
	for len(rates) > 0 && rates[len(rates)-1] == 0 {
		rates = rates[:len(rates)-1]
	}
	return rates
}

// rates returns the recent rate of each counter that has increased.
func (r *recorder) rates(now time.Time) map[counter]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.lastAt) >= sampleGap {
		r.sampleLocked(now)
	}
	rates := map[counter]float64{}
	for _, i := range r.recent {
		seconds := max(r.lastAt.Sub(r.recent[0].from), time.Second).Seconds()
		for c, n := range i.increases {
			rates[c] += float64(n) / seconds
		}
	}
	return rates
}

func (r *recorder) seriesOf(limit overview.Subject) overview.Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.series[limit]
	if s == nil {
		return overview.Series{}
	}
	return overview.Series{Admitted: slices.Clone(s.Admitted), Refused: slices.Clone(s.Refused)}
}
