package fleet

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

const (
	// pauseMin is the shortest process pause that is recorded. It is half of the timeout after
	// which peers treat a node as unresponsive and count its keys themselves.
	pauseMin   = 75 * time.Millisecond
	probeEvery = 20 * time.Millisecond
)

// Pause is an interval in which a process did not run.
type Pause struct{ From, To time.Time }

// Pauses uses external probes to detect when a busy machine keeps a process from running. The
// product's guarantees are weaker during a pause, so a test may apply the weaker bounds.
//
// Tests must not use the nodes' own failure detection for this purpose. A bug that makes nodes
// wrongly suspect each other would then widen the bounds instead of failing the test.
type Pauses struct {
	t       testing.TB
	probing sync.WaitGroup

	mu   sync.Mutex
	seen []Pause
}

// WatchPauses detects pauses of the test process and of each node that the fleet has so far. It
// ignores pauses that the test causes on purpose. If the test fails, it logs the pauses.
func (f *Fleet) WatchPauses() *Pauses {
	p := &Pauses{t: f.t}
	f.t.Cleanup(p.finish)
	p.probe(func() bool { return true }, nil)
	for _, n := range f.Nodes() {
		p.watch(n.AdminAddress, n.RanAt)
	}
	return p
}

// watch detects pauses of a node from the latency of its /healthz, which waits for no peer and no
// lock. If expected is not nil, it reports whether the node was supposed to be running at a given
// time.
func (p *Pauses) watch(admin string, expected func(time.Time) bool) {
	p.probe(func() bool { return Get(web, "http://"+admin+"/healthz", nil) == http.StatusOK }, expected)
}

// probe records long gaps between two consecutive successful probes. A failed probe resets the
// measurement, so that a start or a stop does not count as a pause.
func (p *Pauses) probe(answers func() bool, expected func(time.Time) bool) {
	ctx := p.t.Context()
	p.probing.Go(func() { p.probeUntil(ctx, answers, expected) })
}

func (p *Pauses) probeUntil(ctx context.Context, answers func() bool, expected func(time.Time) bool) {
	var last time.Time
	for rig.Sleep(ctx, probeEvery) == nil {
		if !answers() {
			last = time.Time{}
			continue
		}
		now := time.Now()
		gap := now.Sub(last)
		paused := !last.IsZero() && gap > probeEvery+pauseMin
		// A gap counts only if the node was supposed to be running in the middle of it.
		if paused && (expected == nil || expected(last.Add(gap/2))) {
			p.mu.Lock()
			p.seen = append(p.seen, Pause{last, now})
			p.mu.Unlock()
		}
		last = now
	}
}

func (p *Pauses) finish() {
	p.probing.Wait()
	if !p.t.Failed() {
		return
	}
	var longest time.Duration
	for _, pause := range p.Seen() {
		longest = max(longest, pause.To.Sub(pause.From))
	}
	p.t.Logf("the machine paused a process %d times, for up to %v", len(p.Seen()), longest)
}

// Seen returns the pauses that have ended so far.
func (p *Pauses) Seen() []Pause {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.seen)
}

// Since reports whether any pause ended after t.
func (p *Pauses) Since(t time.Time) bool {
	return slices.ContainsFunc(p.Seen(), func(seen Pause) bool { return seen.To.After(t) })
}
