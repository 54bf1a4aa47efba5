package demo

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
)

// The demo fails if the central limiter served more pages whole than the nodes did, by more than both
// of these. They allow for the killed node's capacity, which stays unused while it is down, and for
// short pauses of a node on a busy machine.
const (
	missingPercentMax = 5
	missingPagesMax   = 3
)

// PageCounts compares the page loads that arrived whole with those of the reference limiters.
type PageCounts struct {
	Loaded  int           `json:"loaded"`
	Whole   int           `json:"whole"`
	Static  int           `json:"static_whole"`
	Central int           `json:"central_whole"`
	P95     time.Duration `json:"p95_ns"` // response time of the admitted requests, including any wait
}

// tooFew reports whether clearly fewer pages arrived whole than at the central limiter.
func (c PageCounts) tooFew() bool {
	return c.Central-c.Whole > max(missingPagesMax, c.Central*missingPercentMax/100)
}

func (c PageCounts) verdict() string {
	counts := fmt.Sprintf("%s of %s arrived whole (static split %s, one central limiter %s)", comma(c.Whole), comma(c.Loaded), comma(c.Static), comma(c.Central))
	if c.tooFew() {
		return "pages BROKEN: only " + counts
	}
	return "pages served: " + counts
}

// references holds what the two reference limiters would have served from the arrivals of a run.
type references struct{ static, central load.Report }

func replay(p *plan, l *load.Report) references {
	var bases, reserves []float64
	for k, c := range p.classes {
		reserves = append(reserves, float64(p.limit*c.percent)/100)
		for i := range p.nodes {
			bases = append(bases, p.base(k, i))
		}
	}
	return references{
		static:  l.Replay(p.loadPhases(), p.beforeOrigin(load.StaticSplit(bases, p.burst))),
		central: l.Replay(p.loadPhases(), p.beforeOrigin(load.Central(reserves, p.burst, len(p.nodes)))),
	}
}

// beforeOrigin returns a reference limiter whose visitors must also pass the bucket of an origin that
// throttles. They have that bucket to themselves, as if the flood gave way to them at once.
func (p *plan) beforeOrigin(admit load.Limiter) load.Limiter {
	last := p.phases[len(p.phases)-1]
	if last.throttleAbove == 0 {
		return admit
	}
	begin := p.length() - last.length
	accepts := load.StaticSplit([]float64{float64(last.throttleAbove)}, origin.ThrottleBurst)
	return func(stream int, at time.Duration) bool {
		if !admit(stream, at) {
			return false
		}
		throttled := at >= begin && stream/len(p.nodes) == confirmed // the visitors are the class confirmed
		return !throttled || accepts(0, at)
	}
}

// countPages counts the page loads that began in [from, to). It leaves out those that no limiter could
// have served: pages at the killed node until it was ready again, and pages at a throttling origin
// until its rate could be known.
func countPages(p *plan, e *evidence, refs *references, from, to time.Duration) PageCounts {
	keep := func(stream int, page load.PageLoad) bool {
		var begin time.Duration
		for _, ph := range p.phases {
			killed := ph.kill == stream%len(p.nodes) && (page.Start() < e.backAt || e.backAt == 0)
			finding := ph.throttleAbove > 0 && page.Start() < begin+findingTakes
			if page.End() >= begin && (killed || finding) {
				return false
			}
			begin += ph.length
		}
		return from <= page.Start() && page.Start() < to
	}
	got := e.load.Pages(keep)
	return PageCounts{Loaded: got.Pages, Whole: got.Whole, Static: refs.static.Pages(keep).Whole, Central: refs.central.Pages(keep).Whole, P95: got.Wait(95)}
}
