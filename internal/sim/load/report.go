package load

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Report is a snapshot of the counts of a run.
type Report struct {
	Phases  []string       `json:"phases"`
	Bin     time.Duration  `json:"bin_ns"` // resolution of the series
	Streams []StreamReport `json:"streams"`
}

// StreamReport holds the counts of one stream, by phase and as time series.
type StreamReport struct {
	Name  string `json:"name"`
	Cells []Cell `json:"cells"`
	// Time series of arrivals, binned by their intended time: all offered arrivals, and those with
	// each outcome. Failed counts errors and overflows, for which no limiter made a decision.
	Offered  []uint32 `json:"offered_series"`
	Admitted []uint32 `json:"admitted_series,omitempty"`
	Refused  []uint32 `json:"refused_series,omitempty"`
	Away     []uint32 `json:"away_series,omitempty"`
	Failed   []uint32 `json:"failed_series"`
	// Pages has the record of each visit.
	Pages []PageLoad `json:"pages,omitempty"`
}

// Cell holds the counts of one stream in one phase.
type Cell struct {
	Offered  uint64            `json:"offered"`
	Admitted uint64            `json:"admitted"`       // got a 2xx response
	Refused  uint64            `json:"refused"`        // got a 429 response
	Away     uint64            `json:"away,omitempty"` // the target did not run; see [Generator.Away]
	Overflow uint64            `json:"overflow"`       // never sent: the queue was full
	Late     uint64            `json:"late"`           // sent late; also counted by outcome
	Errors   map[string]uint64 `json:"errors,omitempty"`
	// Latencies of the admitted and of the refused requests, from the time a request was due to the
	// end of its response.
	AdmittedLatency Latency `json:"admitted_latency"`
	RefusedLatency  Latency `json:"refused_latency"`
	// AdmittedTime is the sum of the admitted requests' latencies.
	AdmittedTime time.Duration `json:"admitted_time_ns,omitempty"`
}

// Failed returns the number of arrivals that ended in an error or did not fit in the queue. It
// excludes those counted in Away.
func (c *Cell) Failed() uint64 {
	n := c.Overflow
	for _, e := range c.Errors {
		n += e
	}
	return n
}

// AllPhases stands for every phase in [Report.Sum].
const AllPhases = -1

// Sum adds up the streams with indexes in [first, end), in one phase or in [AllPhases]. Quantiles
// cannot be added, so the only latency quantile in the result is the worst P99.
func (r *Report) Sum(first, end, phase int) Cell {
	sum := Cell{Errors: map[string]uint64{}}
	for i := max(first, 0); i < min(end, len(r.Streams)); i++ {
		for p, c := range r.Streams[i].Cells {
			if phase == AllPhases || phase == p {
				sum.add(&c)
			}
		}
	}
	return sum
}

// Total adds up all streams in all phases.
func (r *Report) Total() Cell { return r.Sum(0, len(r.Streams), AllPhases) }

func (c *Cell) add(more *Cell) {
	c.Offered += more.Offered
	c.Admitted += more.Admitted
	c.Refused += more.Refused
	c.Away += more.Away
	c.Overflow += more.Overflow
	c.Late += more.Late
	c.AdmittedTime += more.AdmittedTime
	c.AdmittedLatency.P99 = max(c.AdmittedLatency.P99, more.AdmittedLatency.P99)
	c.RefusedLatency.P99 = max(c.RefusedLatency.P99, more.RefusedLatency.P99)
	for kind, n := range more.Errors {
		c.Errors[kind] += n
	}
}

// Latency summarizes a latency distribution. Its quantiles overestimate by at most 1/32.
type Latency struct {
	P50  time.Duration `json:"p50_ns"`
	P90  time.Duration `json:"p90_ns"`
	P99  time.Duration `json:"p99_ns"`
	P999 time.Duration `json:"p999_ns"`
	Max  time.Duration `json:"max_ns"`
}

// Latency summarises the histogram.
func (h *Histogram) Latency() Latency {
	return Latency{
		P50: h.Quantile(0.50), P90: h.Quantile(0.90), P99: h.Quantile(0.99),
		P999: h.Quantile(0.999), Max: h.max,
	}
}

// tally counts what happens to one stream. It is safe for concurrent use.
type tally struct {
	bin time.Duration

	mu                sync.Mutex // guards what follows
	sum               StreamReport
	admitted, refused []Histogram // by phase
}

func newTally(name string, phases int, length, bin time.Duration) *tally {
	t := &tally{bin: bin, sum: StreamReport{Name: name}, admitted: make([]Histogram, phases), refused: make([]Histogram, phases)}
	for _, s := range t.sum.series() {
		*s = make([]uint32, (length+bin-1)/bin)
	}
	for range phases {
		t.sum.Cells = append(t.sum.Cells, Cell{Errors: map[string]uint64{}})
	}
	return t
}

func (s *StreamReport) series() []*[]uint32 {
	return []*[]uint32{&s.Offered, &s.Admitted, &s.Refused, &s.Away, &s.Failed}
}

// count increments counter, and the bin of series in which the arrival was due. The outcome is
// empty if the arrival has not ended.
func (t *tally) count(a arrival, counter *uint64, series []uint32, outcome Outcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*counter++
	a.end(outcome, 0)
	series[a.at/t.bin]++
}

func (t *tally) offered(a arrival)  { t.count(a, &t.sum.Cells[a.phase].Offered, t.sum.Offered, "") }
func (t *tally) overflow(a arrival) { t.count(a, &t.sum.Cells[a.phase].Overflow, t.sum.Failed, Failed) }
func (t *tally) notSent(a arrival)  { t.count(a, &t.sum.Cells[a.phase].Away, t.sum.Away, Away) }

func (t *tally) completed(a arrival, late bool, took time.Duration, status int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.sum.Cells[a.phase]
	series := t.sum.Failed
	outcome := Failed
	if late {
		c.Late++
	}
	switch {
	case err != nil:
		c.Errors[kindOf(err)]++
	case status/100 == 2:
		c.Admitted++
		c.AdmittedTime += took
		t.admitted[a.phase].Add(took)
		series, outcome = t.sum.Admitted, Admitted
	case status == 429:
		c.Refused++
		t.refused[a.phase].Add(took)
		series, outcome = t.sum.Refused, Refused
	default:
		c.Errors[fmt.Sprintf("status %dxx", status/100)]++
	}
	a.end(outcome, took)
	series[a.at/t.bin]++
}

func (t *tally) snapshot() StreamReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.sum
	for _, s := range r.series() {
		*s = slices.Clone(*s)
	}
	r.Cells, r.Pages = slices.Clone(r.Cells), clonePages(r.Pages)
	for i := range r.Cells {
		c := &r.Cells[i]
		c.Errors = maps.Clone(c.Errors)
		c.AdmittedLatency = t.admitted[i].Latency()
		c.RefusedLatency = t.refused[i].Latency()
	}
	return r
}
