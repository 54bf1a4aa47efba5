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
	// pauseMin is half of the silence after which a node's peers count its keys without it.
	pauseMin   = 75 * time.Millisecond
	probeEvery = 20 * time.Millisecond
)

// Pause is a time in which a process did not run.
type Pause struct{ From, To time.Time }

// Pauses observes from outside when a busy machine keeps a process from running. The product promises
// less during a pause, so a test may repeat what one has disturbed. It must not ask the nodes whether
// there was one: a defect that makes them take each other for silent would then excuse itself.
type Pauses struct {
	t       testing.TB
	probing sync.WaitGroup

	mu   sync.Mutex
	seen []Pause
}

// WatchPauses observes the test's own process, until the test ends.
func WatchPauses(t testing.TB) *Pauses {
	p := &Pauses{t: t}
	t.Cleanup(p.probing.Wait)
	p.probe(func() bool { return true }, nil)
	return p
}

// WatchPauses also observes each node that has been named so far. It ignores the pauses that the test causes.
func (f *Fleet) WatchPauses() *Pauses {
	p := WatchPauses(f.t)
	for _, n := range f.all() {
		p.Watch(n.AdminAddress, n.RanAt)
	}
	return p
}

// Watch observes a node by the delay of its /healthz, which waits for no peer and no lock. If
// expected is not nil, it says whether the node should have run at an instant.
func (p *Pauses) Watch(admin string, expected func(time.Time) bool) {
	p.probe(func() bool { return Get(web, "http://"+admin+"/healthz", nil) == http.StatusOK }, expected)
}

// probe records the long times between two answers. A start or a stop is no pause, so both must have come.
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
		if gap := now.Sub(last); !last.IsZero() && gap > probeEvery+pauseMin && (expected == nil || expected(last.Add(gap/2))) {
			p.mu.Lock()
			p.seen = append(p.seen, Pause{last, now})
			p.mu.Unlock()
		}
		last = now
	}
}

// Seen returns the pauses that have ended so far.
func (p *Pauses) Seen() []Pause {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.seen)
}

// Since reports whether a pause has ended after an instant.
func (p *Pauses) Since(t time.Time) bool {
	return slices.ContainsFunc(p.Seen(), func(seen Pause) bool { return seen.To.After(t) })
}
