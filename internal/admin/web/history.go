package web

import (
	"maps"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/model/api"
)

// historyPoints is the number of samples: five minutes at the default interval, or ten minutes while
// no event stream is open.
const historyPoints = 600

// history keeps the latest samples of every budget for the dashboard's plot. It stores a budget's
// figures only when they change, so an idle budget takes about 100 bytes, and a busy one up to 35 kB.
// Create it with newHistory. It is safe for concurrent use.
type history struct {
	mu     sync.Mutex // guards the fields below
	millis []int64    // the times of the kept samples, oldest first
	taken  int64      // the number of samples so far, and so the number of the next one
	series map[string]*series
}

// series is the history of one budget.
type series struct {
	unit    string
	last    int64    // the number of the last sample that had the budget
	changes []change // oldest first; never empty
}

// change holds the figures of a budget from one sample on.
type change struct {
	sample int64
	figures
}

type figures struct{ limit, share, demand, offered float64 }

func newHistory() *history { return &history{series: map[string]*series{}} }

// record adds a sample of every budget in sums, and deletes the history of all other budgets.
func (h *history) record(millis int64, sums []api.Sum) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.millis = append(slices.Delete(h.millis, 0, max(0, len(h.millis)+1-historyPoints)), millis)
	for _, b := range sums {
		s := h.series[b.Budget]
		if s == nil {
			s = &series{}
			h.series[b.Budget] = s
		}
		s.unit, s.last = b.Unit, h.taken
		s.add(change{h.taken, figures{b.Limit, b.Share, b.Demand, b.Offered}})
	}
	maps.DeleteFunc(h.series, func(_ string, s *series) bool { return s.last != h.taken })
	h.taken++
}

func (s *series) add(c change) {
	if oldest := c.sample + 1 - historyPoints; len(s.changes) > 1 && s.changes[1].sample <= oldest {
		s.changes = slices.Delete(s.changes, 0, 1)
	}
	if n := len(s.changes); n == 0 || c.figures != s.changes[n-1].figures {
		s.changes = append(s.changes, c)
	}
}

// of returns the kept samples of one budget, oldest first; ok is false when the budget is not known.
func (h *history) of(budget string) (_ api.History, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, ok := h.series[budget]
	if !ok {
		return api.History{}, false
	}
	out, changes := api.History{Budget: budget, Unit: s.unit}, s.changes
	for i, millis := range h.millis {
		sample := h.taken - int64(len(h.millis)-i)
		for len(changes) > 1 && changes[1].sample <= sample {
			changes = changes[1:]
		}
		if c := changes[0]; c.sample <= sample {
			out.Millis, out.Limit = append(out.Millis, millis), append(out.Limit, c.limit)
			out.Share, out.Demand = append(out.Share, c.share), append(out.Demand, c.demand)
			out.Offered = append(out.Offered, c.offered)
		}
	}
	return out, true
}

// names returns the budgets that have a history, sorted.
func (h *history) names() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.series))
}
