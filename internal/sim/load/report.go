package load

import (
	"maps"
	"slices"
	"time"
)

// Report is the state of a run.
type Report struct {
	Phases  []string       `json:"phases"`
	Bin     time.Duration  `json:"bin_ns"` // resolution of the series
	Streams []StreamReport `json:"streams"`
}

// StreamReport is one stream: a cell for each phase, and its series.
type StreamReport struct {
	Name  string `json:"name"`
	Cells []Cell `json:"cells"`
	// Arrivals by bin of their intended time: offered, and by outcome. Failed are
	// those that met an error or overflowed, so nobody decided on them.
	Offered  []uint32 `json:"offered_series"`
	Admitted []uint32 `json:"admitted_series,omitempty"`
	Refused  []uint32 `json:"refused_series,omitempty"`
	Away     []uint32 `json:"away_series,omitempty"`
	Failed   []uint32 `json:"failed_series"`
}

// Cell is one stream in one phase.
type Cell struct {
	Offered  uint64            `json:"offered"`
	Admitted uint64            `json:"admitted"`       // answered 2xx
	Refused  uint64            `json:"refused"`        // answered 429
	Away     uint64            `json:"away,omitempty"` // the target did not run; see [Generator.Away]
	Overflow uint64            `json:"overflow"`       // never sent: the queue was full
	Late     uint64            `json:"late"`           // sent late; also counted by outcome
	Errors   map[string]uint64 `json:"errors,omitempty"`
	// From the intended start to the end of the response, by outcome.
	AdmittedLatency Latency `json:"admitted_latency"`
	RefusedLatency  Latency `json:"refused_latency"`
	// AdmittedTime is the sum of the admitted requests' latencies.
	AdmittedTime time.Duration `json:"admitted_time_ns,omitempty"`
}

// Failed is the number of arrivals that were neither admitted nor refused.
func (c *Cell) Failed() uint64 {
	n := c.Overflow
	for _, e := range c.Errors {
		n += e
	}
	return n
}

// AllPhases stands for every phase in [Report.Sum].
const AllPhases = -1

// Sum adds up the streams from first to before end, in one phase. Quantiles cannot be added, so
// of the latencies it has only the worst P99.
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

// Latency is a distribution in nanoseconds; quantiles are at most 1/32 high.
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

// tally counts what happens to one stream.
type tally struct {
	name  string
	bin   time.Duration
	cells []cellTally
	// series by bin of the intended time
	offeredIn, admittedIn, refusedIn, awayIn, failed []uint32
}

type cellTally struct {
	Cell
	admitted, refused Histogram
}

func newTally(name string, phases int, length, bin time.Duration) tally {
	bins := int((length + bin - 1) / bin)
	t := tally{name: name, bin: bin, cells: make([]cellTally, phases)}
	for _, s := range []*[]uint32{&t.offeredIn, &t.admittedIn, &t.refusedIn, &t.awayIn, &t.failed} {
		*s = make([]uint32, bins)
	}
	for i := range t.cells {
		t.cells[i].Errors = map[string]uint64{}
	}
	return t
}

func (t *tally) offered(a arrival) {
	t.cells[a.phase].Offered++
	t.offeredIn[a.at/t.bin]++
}

func (t *tally) overflow(a arrival) {
	t.cells[a.phase].Overflow++
	t.failed[a.at/t.bin]++
}

func (t *tally) notSent(a arrival) {
	t.cells[a.phase].Away++
	t.awayIn[a.at/t.bin]++
}

func (t *tally) answered(a arrival, late bool, took time.Duration, status int, err error) {
	c := &t.cells[a.phase]
	if late {
		c.Late++
	}
	switch {
	case err != nil:
		t.failure(a, kindOf(err))
	case status >= 200 && status < 300:
		c.Admitted++
		c.AdmittedTime += took
		t.admittedIn[a.at/t.bin]++
		c.admitted.Add(took)
	case status == 429:
		c.Refused++
		t.refusedIn[a.at/t.bin]++
		c.refused.Add(took)
	default:
		t.failure(a, kindOfStatus(status))
	}
}

func (t *tally) failure(a arrival, kind string) {
	t.cells[a.phase].Errors[kind]++
	t.failed[a.at/t.bin]++
}

func kindOfStatus(status int) string {
	switch status / 100 {
	case 3:
		return "status 3xx"
	case 4:
		return "status 4xx"
	case 5:
		return "status 5xx"
	}
	return kindOther
}

func (t *tally) snapshot() StreamReport {
	r := StreamReport{
		Name:     t.name,
		Offered:  slices.Clone(t.offeredIn),
		Admitted: slices.Clone(t.admittedIn),
		Refused:  slices.Clone(t.refusedIn),
		Away:     slices.Clone(t.awayIn),
		Failed:   slices.Clone(t.failed),
	}
	for i := range t.cells {
		c := t.cells[i].Cell
		c.Errors = maps.Clone(c.Errors)
		c.AdmittedLatency = t.cells[i].admitted.Latency()
		c.RefusedLatency = t.cells[i].refused.Latency()
		r.Cells = append(r.Cells, c)
	}
	return r
}
