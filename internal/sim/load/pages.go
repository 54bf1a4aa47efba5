package load

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/visitors"
)

// pageConns is the default number of connections of a stream of visits. A browser sends the requests
// of a page concurrently, several pages may overlap, and a node may make their requests wait.
const pageConns = 256

// visitorIdleMax is how long a connection of a stream of visits may be idle and still be used. The node
// may have restarted or closed it since, and a browser would not fail a request for that reason.
const visitorIdleMax = time.Second

// VisitsAt returns the visits at one node, for that node's [Stream.Visits].
func VisitsAt(all []visitors.Visit, node int) []visitors.Visit {
	return slices.DeleteFunc(slices.Clone(all), func(v visitors.Visit) bool { return v.Node != node })
}

// DrawVisits returns visits of typical pages for one stream. In each phase they arrive at random, and
// their requests add up to that phase's rate in requests/s, on average.
func DrawVisits(seed uint64, stream int, phases []Phase, rates []float64) (all []visitors.Visit) {
	seeds := rand.NewPCG(seed, uint64(stream)+1)
	var begin time.Duration
	for i, ph := range phases {
		traffic := visitors.Traffic{Pages: visitors.Typical(), Rate: rates[i], Nodes: []int{1}}
		for _, v := range traffic.Visits(seeds.Uint64(), ph.Length) {
			v.At += begin
			all = append(all, v)
		}
		begin += ph.Length
	}
	return all
}

// PageLoad is the record of one visit: its requests, in the order in which they were due.
type PageLoad []Request

// Request is the record of one request of a page.
type Request struct {
	At      time.Duration `json:"at_ns"`   // when it was due
	Took    time.Duration `json:"took_ns"` // from At to the end of its response
	Outcome Outcome       `json:"outcome"`
}

// Outcome is how a request ended. It is empty until then.
type Outcome string

// The outcomes have the meanings of the counts in [Cell].
const (
	Admitted Outcome = "admitted"
	Refused  Outcome = "refused"
	Away     Outcome = "away"
	Failed   Outcome = "failed"
)

// Start returns the time at which the page's first request was due.
func (p PageLoad) Start() time.Duration { return p[0].At }

// End returns the time at which the last of the page's requests ended.
func (p PageLoad) End() (end time.Duration) {
	for _, r := range p {
		end = max(end, r.At+r.Took)
	}
	return end
}

// Pages counts what the visitors got. It covers the page loads that keep accepts, or all if keep is
// nil. Pages that are still loading, or whose target was away, are always left out.
func (r *Report) Pages(keep func(stream int, p PageLoad) bool) *visitors.Tally {
	var t visitors.Tally
	leftOut := func(q Request) bool { return q.Outcome == "" || q.Outcome == Away }
	for i, s := range r.Streams {
		for _, p := range s.Pages {
			if slices.ContainsFunc(p, leftOut) || keep != nil && !keep(i, p) {
				continue
			}
			page := t.Begin(make(visitors.Page, len(p)))
			for _, q := range p {
				page.End(q.Outcome == Admitted, q.Took)
			}
		}
	}
	return &t
}

// planVisits replaces the schedule's arrivals with the requests of the visits, and returns an empty
// record for each visit. It drops the visits that would not end within the run.
func (s *schedule) planVisits(visits []visitors.Visit) (pages []PageLoad) {
	for _, v := range visits {
		if len(v.Page) == 0 || phaseAt(s.ends, v.At+v.Page[len(v.Page)-1]) == len(s.ends) {
			continue
		}
		page, client := make(PageLoad, len(v.Page)), s.client()
		for i, offset := range v.Page {
			at := v.At + offset
			page[i].At = at
			s.planned = append(s.planned, arrival{at: at, phase: phaseAt(s.ends, at), client: client, record: &page[i]})
		}
		pages = append(pages, page)
	}
	slices.SortStableFunc(s.planned, func(a, b arrival) int { return cmp.Compare(a.at, b.at) })
	return pages
}

// phaseAt returns the phase that contains at, given the end of each phase, or len(ends) if none does.
func phaseAt(ends []time.Duration, at time.Duration) int {
	phase, _ := slices.BinarySearch(ends, at+1)
	return phase
}

// end records the outcome, if the arrival is part of a page. The caller holds the tally's lock.
func (a arrival) end(outcome Outcome, took time.Duration) {
	if a.record != nil {
		a.record.Outcome, a.record.Took = outcome, took
	}
}

func clonePages(pages []PageLoad) []PageLoad {
	pages = slices.Clone(pages)
	for i := range pages {
		pages[i] = slices.Clone(pages[i])
	}
	return pages
}
