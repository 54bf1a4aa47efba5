package load

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/central"
)

// Limiter is a reference limiter, with which a cluster's results are compared. It decides one request
// of a stream at once, without waiting. Calls must be in order of time. Its buckets start full, and
// it shares no code with the limiters of the nodes.
type Limiter func(stream int, at time.Duration) (admitted bool)

// StaticSplit models nodes that never communicate. Stream i has its own token bucket, which fills at
// rates[i] requests/s and holds that rate for the duration burst.
func StaticSplit(rates []float64, burst time.Duration) Limiter {
	var own []*central.Limiter
	for _, rate := range rates {
		own = append(own, central.New(central.Config{Reserves: []float64{rate}, Burst: burst}))
	}
	return func(stream int, at time.Duration) bool { return own[stream].Admit(at, 0, 0, 1) }
}

// Central sends all streams to one [central.Limiter], whose class k has reserves[k] requests/s. The
// streams must be in the order class*nodes + node.
func Central(reserves []float64, burst time.Duration, nodes int) Limiter {
	l := central.New(central.Config{Reserves: reserves, Burst: burst})
	return func(stream int, at time.Duration) bool { return l.Admit(at, stream/nodes, 0, 1) }
}

// Replay returns what a reference limiter would have made of the arrivals of a finished run with the
// given phases. The result has only the pages, and the counts Admitted and Refused of each cell.
//
// The limiter gets the requests that a node decided, so it does not serve the clients of a dead node.
// A page's request that failed does not break the page here: the failure was the cluster's own.
// Requests of pages are replayed at their exact times, and the others evenly spaced within their bin.
func (r *Report) Replay(phases []Phase, admit Limiter) Report {
	out := Report{Phases: r.Phases, Bin: r.Bin, Streams: make([]StreamReport, len(r.Streams))}
	var ofPages []replayed
	bins := 0
	for i, s := range r.Streams {
		out.Streams[i] = StreamReport{Name: s.Name, Cells: make([]Cell, len(phases)), Pages: clonePages(s.Pages)}
		ofPages, bins = append(ofPages, decidedIn(out.Streams[i].Pages, i)...), max(bins, len(s.Offered))
	}
	slices.SortStableFunc(ofPages, byTime)
	ends := phaseEnds(phases)
	for b := range bins {
		due := r.smoothArrivals(b)
		for ; len(ofPages) > 0 && int(ofPages[0].at/r.Bin) == b; ofPages = ofPages[1:] {
			due = append(due, ofPages[0])
		}
		slices.SortStableFunc(due, byTime)
		for _, a := range due {
			cell := &out.Streams[a.stream].Cells[min(phaseAt(ends, a.at), len(ends)-1)]
			if admit(a.stream, a.at) {
				cell.Admitted++
				a.end(Admitted, a.took)
			} else {
				cell.Refused++
				a.end(Refused, a.took)
			}
		}
	}
	return out
}

// replayed is an arrival for a reference limiter.
type replayed struct {
	arrival
	stream int
	took   time.Duration // as in the real run, so that [PageLoad.End] selects the same pages in both
}

func byTime(a, b replayed) int { return cmp.Compare(a.at, b.at) }

// decidedIn returns the requests of the pages that a node decided, and marks the failed ones as admitted.
func decidedIn(pages []PageLoad, stream int) (all []replayed) {
	for _, page := range pages {
		for i, q := range page {
			switch q.Outcome {
			case Admitted, Refused:
				all = append(all, replayed{arrival{at: q.At, record: &page[i]}, stream, q.Took})
			case Failed:
				page[i].Outcome = Admitted
			}
		}
	}
	return all
}

// smoothArrivals returns the decided requests of one bin, for the streams without pages.
func (r *Report) smoothArrivals(bin int) (all []replayed) {
	for i, s := range r.Streams {
		if len(s.Pages) > 0 {
			continue
		}
		n := time.Duration(s.Admitted[bin] + s.Refused[bin])
		for j := range n {
			all = append(all, replayed{arrival: arrival{at: r.Bin*time.Duration(bin) + r.Bin*(2*j+1)/(2*n)}, stream: i})
		}
	}
	return all
}
