// Package visitors models people who load web pages, for the simulators, the demo and the tests on
// real nodes. A page is a burst of requests at one node, and it is broken if any of them is refused.
//
// [Traffic.Visits] draws the visits from a seed, so the same arrivals can be replayed against a
// cluster and against one central limiter. A [Tally] counts what the visitors got.
package visitors

import (
	"math"
	"time"

	"github.com/subak-io/subak/internal/sim"
)

// Page is the start of each request of one page load, in ascending order and measured from the
// first request.
type Page []time.Duration

// Even returns a page of n requests that are spread evenly over span.
func Even(n int, span time.Duration) Page {
	p := make(Page, n)
	for i := range p {
		p[i] = span * time.Duration(i) / time.Duration(n)
	}
	return p
}

// Typical returns made-up pages of 8 to 80 requests. Each has the shape of a browser's page load:
// the document, then waves of resources that the browser requests almost at once.
func Typical() []Page {
	return []Page{
		inWaves(wave{150, 7}),
		inWaves(wave{100, 9}, wave{600, 3}),
		inWaves(wave{200, 6}, wave{320, 12}),
		inWaves(wave{400, 18}, wave{550, 9}),
		inWaves(wave{120, 10}, wave{500, 12}, wave{1500, 7}),
		inWaves(wave{100, 12}, wave{200, 35}, wave{2500, 2}),
		inWaves(wave{900, 16}, wave{1300, 36}, wave{1600, 15}, wave{2400, 12}),
	}
}

// wave is a number of requests, one millisecond apart, that begins startMillis after the document.
type wave struct{ startMillis, requests int }

func inWaves(waves ...wave) Page {
	p := Page{0}
	for _, w := range waves {
		for i := range w.requests {
			p = append(p, time.Duration(w.startMillis+i)*time.Millisecond)
		}
	}
	return p
}

// Traffic describes the visitors of a site.
type Traffic struct {
	Pages []Page  // each visit loads one of them, chosen at random
	Rate  float64 // requests per second of all visitors together, on average
	Nodes []int   // the relative number of visits at each node; see [Zipf]
}

// Visit is one page load.
type Visit struct {
	At   time.Duration
	Node int
	Page Page
}

// Zipf returns weights for n nodes by Zipf's law: node i gets 1/(i+1) of the first node's visits.
func Zipf(n int) []int {
	weights := make([]int, n)
	for i := range weights {
		weights[i] = 1_000_000 / (i + 1)
	}
	return weights
}

// Visits returns the visits that begin within span, in order. They arrive as a Poisson process.
func (t Traffic) Visits(seed uint64, span time.Duration) (visits []Visit) {
	requests := 0
	for _, p := range t.Pages {
		requests += len(p)
	}
	if requests == 0 || t.Rate <= 0 {
		return nil
	}
	r := sim.NewRand(seed)
	meanGap := float64(requests) / float64(len(t.Pages)) / t.Rate * float64(time.Second)
	for at := time.Duration(0); ; {
		uniform := float64(r.Uint64()>>11+1) / (1 << 53)
		// Round to microseconds, so that the last bits of a logarithm cannot change a run.
		if at += time.Duration(-meanGap * math.Log(uniform)).Round(time.Microsecond); at >= span {
			return visits
		}
		visits = append(visits, Visit{At: at, Node: r.Weighted(t.Nodes), Page: sim.Pick(&r, t.Pages...)})
	}
}
