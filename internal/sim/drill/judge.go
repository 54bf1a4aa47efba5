package drill

import (
	"cmp"
	"slices"
	"time"
)

// The guarantee of service covers demand, not single requests, and capacity follows demand with a delay.
// So the first class may lose this fraction of its guaranteed requests, and a few more.
const shortfallMax, shortfallRequests = 0.1, 2

// Result is what one limit did in one phase. Rates are in the limit's units per second. Rates and counts
// are of the requests that were sent during the fault.
type Result struct {
	Phase       string  `json:"phase"`
	Rate        float64 `json:"origin_rate"`
	CentralRate float64 `json:"central_rate"`
	Fullest     Window  `json:"fullest_window"`
	// CentralFullest is the fullest window of the central limiter.
	CentralFullest Window  `json:"central_fullest_window"`
	FirstClass     Service `json:"first_class"`
	Exceeded       bool    `json:"exceeded"`    // the fullest window is above its bound
	Underserved    bool    `json:"underserved"` // the first class got less than its guarantee

	settledRate float64 // in the last third of the fault
	requests    int     // that the central limiter admitted
	// The rates in each second since the beginning of the lead.
	origin, central, visitors []float64
}

// Window is the units that reached the origin within some time, and the most that the manual allows.
type Window struct {
	Seconds float64 `json:"seconds"`
	Units   int64   `json:"units"`
	Bound   int64   `json:"bound"`
}

func (w Window) used() float64 { return float64(w.Units) / float64(w.Bound) }

// Service counts the requests of the first class.
type Service struct {
	Sent       int `json:"sent"`
	Served     int `json:"served"`
	Central    int `json:"central"` // served by the central limiter
	Guaranteed int `json:"guaranteed"`
}

func (r Result) broken() bool { return r.Exceeded || r.Underserved }

// judge returns a result for each limit.
func (p *Plan) judge(ph *Phase, requests []*request) (results []Result) {
	for id, l := range p.limits {
		own := slices.DeleteFunc(slices.Clone(requests), func(q *request) bool { return q.limit != id })
		var arrived, byCentral []*request
		admits := l.central()
		for _, q := range own {
			if q.arrived {
				arrived = append(arrived, q)
			}
			if q.byCentral = admits(q); q.byCentral {
				byCentral = append(byCentral, &request{stream: q.stream, arrivedAt: q.at})
			}
		}
		slices.SortFunc(arrived, func(a, b *request) int { return cmp.Compare(a.arrivedAt, b.arrivedAt) })
		r := p.measure(ph, l, own)
		r.Fullest, r.CentralFullest = l.fullest(ph, arrived), l.fullest(ph, byCentral)
		r.Exceeded = r.Fullest.Units > r.Fullest.Bound
		results = append(results, r)
	}
	return results
}

func (p *Plan) measure(ph *Phase, l limit, requests []*request) Result {
	seconds := int((lead + p.length + recovery).Seconds())
	r := Result{Phase: ph.Name, origin: make([]float64, seconds), central: make([]float64, seconds), visitors: make([]float64, seconds)}
	guaranteed, cost := l.guaranteed(ph), float64(l.cost())
	sparedServed := 0
	for _, q := range requests {
		second := min(int((lead+q.at)/time.Second), seconds-1)
		r.origin[second] += cost * float64(count(q.arrived))
		r.central[second] += cost * float64(count(q.byCentral))
		r.visitors[second] += cost * float64(count(q.arrived && q.visitor))
		if q.at < 0 || q.at >= p.length {
			continue
		}
		r.requests += count(q.byCentral)
		s := &r.FirstClass
		if q.visitor {
			s.Sent++
			s.Served += count(q.arrived)
			s.Central += count(q.byCentral)
			s.Guaranteed += count(q.node >= 0 && guaranteed(q))
			sparedServed += count(q.arrived && !slices.Contains(ph.affected, q.node))
		}
	}
	from, to := int(lead.Seconds()), int((lead + p.length).Seconds())
	r.Rate, r.CentralRate, r.settledRate = mean(r.origin[from:to]), mean(r.central[from:to]), mean(r.origin[to-(to-from)/3:to])
	r.Underserved = float64(sparedServed+shortfallRequests) < (1-shortfallMax)*float64(r.FirstClass.Guaranteed)
	return r
}

func count(holds bool) int {
	if holds {
		return 1
	}
	return 0
}

func mean(values []float64) float64 { return sum(values) / float64(len(values)) }
