//go:build linux && hundred

package hundred

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/subak-io/subak/internal/sim/visitors"
)

// What each phase without a fault must reach, in percent.
const (
	wholePagesMin = 95
	floodShareMin = 85 // of the part of the limit that the visitors leave
)

// rowMin is the length below which a phase has too few requests for a row in the table.
const rowMin = 500 * time.Millisecond

// allowance is a bound: in any w seconds, the origin gets at most rate*w + burst requests.
type allowance struct{ rate, burst int }

// phase is a part of the scenario, with the pages that began in it.
type phase struct {
	name     string
	from, to time.Time
	limit    int
	bound    allowance
	calm     bool // it has no fault, so its pages and its flood are judged
	flooded  bool

	pages    visitors.Tally
	failures []error        // the first of each broken page
	loading  sync.WaitGroup // the requests that have not ended
}

// timeline divides a test into phases, and judges them.
type timeline struct {
	t      *testing.T
	origin *origin
	// flooded is set once the flood has begun.
	flooded bool
	// durations says how long the cluster took to form and to heal.
	durations []string

	mu       sync.Mutex // guards what follows, and the phases' pages and failures
	phases   []*phase
	counting *phase // gets the pages that begin now
}

func newTimeline(t *testing.T, o *origin) *timeline { return &timeline{t: t, origin: o} }

// begin ends the current phase, prints its figures, and begins the next.
func (tl *timeline) begin(name string, limit int, bound allowance) *phase {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	p := &phase{name: name, from: time.Now(), limit: limit, bound: bound, flooded: tl.flooded}
	tl.phases, tl.counting = append(tl.phases, p), p
	progress := name
	if n := len(tl.phases); n > 1 {
		last := tl.phases[n-2]
		last.to = p.from
		if last.flooded && last.pages.Pages > 0 {
			progress += fmt.Sprintf(" (before it, %d of %d pages were whole, and the flood got %.0f %%)", last.pages.Whole, last.pages.Pages, tl.floodShare(last))
		}
	}
	tl.t.Logf("%3.0f s: %s", p.from.Sub(tl.phases[0].from).Seconds(), progress)
	return p
}

// took records that something has just ended.
func (tl *timeline) took(what string, began time.Time) {
	text := fmt.Sprintf("%s: %.1f s", what, time.Since(began).Seconds())
	tl.t.Log(text)
	tl.durations = append(tl.durations, text)
}

// beginPage counts a page. Call record once for each of its requests.
func (tl *timeline) beginPage(page visitors.Page) (record func(err error, wait time.Duration)) {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	p, broken := tl.counting, false
	load := p.pages.Begin(page)
	p.loading.Add(len(page))
	return func(err error, wait time.Duration) {
		defer p.loading.Done()
		tl.mu.Lock()
		defer tl.mu.Unlock()
		load.End(err == nil, wait)
		if err != nil && !broken {
			p.failures, broken = append(p.failures, fmt.Errorf("at %.1f s, %w", time.Since(p.from).Seconds(), err)), true
		}
	}
}

// awaitPages waits until the pages of the current phase have ended. Those that begin meanwhile are not counted.
func (tl *timeline) awaitPages() {
	tl.mu.Lock()
	p := tl.counting
	tl.counting = &phase{}
	tl.mu.Unlock()
	p.loading.Wait()
}

// floodShare returns what floods got, as a percentage of the part of the limit that the visitors left.
func (tl *timeline) floodShare(p *phase) float64 {
	flood, others := tl.origin.count(p.from, p.to)
	return 100 * float64(flood) / (float64(p.limit)*p.to.Sub(p.from).Seconds() - float64(others))
}

// judge ends the last phase, prints the figures of all phases, and checks them.
func (tl *timeline) judge() {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	tl.phases[len(tl.phases)-1].to = time.Now()
	tl.t.Logf("a star marks the phases without a fault\n%s%s", tl.table(), strings.Join(tl.durations, "\n"))
	tl.checkBound()
	var pages visitors.Tally // one phase has too few for a percentage
	for _, p := range tl.phases {
		if p.calm {
			tl.checkFlood(p)
			pages.Pages += p.pages.Pages
			pages.Whole += p.pages.Whole
		}
		if len(p.failures) > 0 {
			tl.t.Logf("%s: the first broken page: %v", p.name, p.failures[0])
		}
	}
	if got := pages.WholePercent(); got < wholePagesMin {
		tl.t.Errorf("outside the faults, %.0f %% of %d pages arrived whole, want %d %%", got, pages.Pages, wholePagesMin)
	}
}

func (tl *timeline) table() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "phase\tseconds\tlimit\torigin got\tworst window\tbound\twhole pages\tp95 wait\tflood's share")
	for _, p := range tl.phases {
		seconds := p.to.Sub(p.from).Seconds()
		if seconds < rowMin.Seconds() {
			continue
		}
		name, pages, share := p.name, "-\t-", "-"
		if p.calm {
			name += " *"
		}
		if p.pages.Pages > 0 {
			pages = fmt.Sprintf("%d of %d, %.0f %%\t%v", p.pages.Whole, p.pages.Pages, p.pages.WholePercent(), p.pages.Wait(95).Round(time.Millisecond))
		}
		if p.flooded {
			share = fmt.Sprintf("%.0f %%", tl.floodShare(p))
		}
		flood, others := tl.origin.count(p.from, p.to)
		excess, _ := tl.origin.excess(p.from, p.to, p.bound.rate)
		fmt.Fprintf(table, "%s\t%.1f\t%d/s\t%.0f/s\t+%.0f\t%d/s +%d\t%s\t%s\n",
			name, seconds, p.limit, float64(flood+others)/seconds, excess, p.bound.rate, p.bound.burst, pages, share)
	}
	must(tl.t, table.Flush())
	return text.String()
}

// checkBound checks every window against the largest bound of the phases that it touches.
func (tl *timeline) checkBound() {
	checked := map[allowance]bool{}
	for _, p := range tl.phases {
		if !checked[p.bound] {
			checked[p.bound] = true
			tl.checkAllowance(p.bound)
		}
	}
}

// checkAllowance checks each longest sequence of phases that allow no more than a.
func (tl *timeline) checkAllowance(a allowance) {
	var first *phase
	for i, last := range tl.phases {
		if !a.covers(last.bound) {
			continue
		}
		first = cmp.Or(first, last)
		if i+1 < len(tl.phases) && a.covers(tl.phases[i+1].bound) {
			continue
		}
		if excess, window := tl.origin.excess(first.from, last.to, a.rate); excess > float64(a.burst) {
			tl.t.Errorf("the bound is broken: from %q to %q, a window of %.1f s has %.0f requests above %d/s, want at most %d",
				first.name, last.name, window.Seconds(), excess, a.rate, a.burst)
		}
		first = nil
	}
}

func (a allowance) covers(b allowance) bool { return a.rate >= b.rate && a.burst >= b.burst }

func (tl *timeline) checkFlood(p *phase) {
	if got := tl.floodShare(p); p.flooded && got < floodShareMin {
		tl.t.Errorf("%s: the flood got %.0f %% of the rest of the limit, want %d %%", p.name, got, floodShareMin)
	}
}
