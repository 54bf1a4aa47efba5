package visitors

import (
	"fmt"
	"slices"
	"time"
)

// Tally counts what visitors got. It is not safe for concurrent use.
type Tally struct {
	Pages, Whole     int // the pages whose requests have all ended, and those without a refusal
	Requests, Served int

	waits []time.Duration // of the served requests
}

// Load is a page load in progress.
type Load struct {
	tally  *Tally
	open   int
	broken bool
}

// Begin starts counting one load of a page. Call [Load.End] once for each of its requests.
func (t *Tally) Begin(p Page) *Load { return &Load{tally: t, open: len(p)} }

// End records the outcome of one request, and how long it took.
func (l *Load) End(served bool, wait time.Duration) {
	t := l.tally
	t.Requests++
	if served {
		t.Served, t.waits = t.Served+1, append(t.waits, wait)
	}
	l.broken = l.broken || !served
	if l.open--; l.open == 0 {
		t.Pages++
		if !l.broken {
			t.Whole++
		}
	}
}

// Add adds the counts of o to t.
func (t *Tally) Add(o *Tally) {
	t.Pages = t.Pages + o.Pages
	t.Whole = t.Whole + o.Whole
	t.Requests = t.Requests + o.Requests
	t.Served = t.Served + o.Served
	t.waits = append(t.waits, o.waits...)
}

// WholePercent returns the percentage of pages that arrived whole, or 0 without pages.
func (t *Tally) WholePercent() float64 { return 100 * float64(t.Whole) / float64(max(t.Pages, 1)) }

// ServedPercent returns the percentage of requests that were served, or 0 without requests.
func (t *Tally) ServedPercent() float64 { return 100 * float64(t.Served) / float64(max(t.Requests, 1)) }

// Wait returns the time that the given percentage of the served requests did not exceed.
func (t *Tally) Wait(percent int) time.Duration {
	if len(t.waits) == 0 {
		return 0
	}
	slices.Sort(t.waits)
	return t.waits[max((len(t.waits)*percent+99)/100, 1)-1]
}

// String summarizes the tally in one line.
func (t *Tally) String() string {
	return fmt.Sprintf("%d of %d pages whole, %.1f %% of %d requests served, p95 wait %s",
		t.Whole, t.Pages, t.ServedPercent(), t.Requests, t.Wait(95).Round(time.Millisecond))
}
