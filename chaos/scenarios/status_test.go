//go:build slow

package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// seenSum returns the first budget's sum of shares, as the host's status reports it.
func (h *host) seenSum(board *status.Reporter) api.Sum {
	return board.Sums(loop.Turn{Now: h.Reading(), Core: h.Core})[0]
}

func TestNoNodeOfAHealthyClusterEverSeesASumOverTheLimit(t *testing.T) {
	t.Parallel()
	for seed := range seeds(9) {
		takeover := []int64{-1, 50, 100}[seed%3]
		w := newWorld(t, 900+seed, func() *epoch.Document {
			d := fiveNodes()
			takeoverOf(takeover)(d)
			return d
		})
		w.delay = 20 * time.Millisecond
		w.jitter = 60 * time.Millisecond
		w.loss = 0.1
		w.poisson = true
		w.start()
		board, looks, full := status.NewReporter(nil), 0, 0
		w.during = func() {
			for _, h := range w.hosts {
				if !h.Up || h.Core.Active() != h.Core.Epoch().ID {
					continue
				}
				s := h.seenSum(board)
				looks++
				if s.Share > s.Limit {
					t.Fatalf("at %v %s sees %v of %v", time.Duration(w.Now), h.Name, s.Share, s.Limit)
				} else if s.Share == s.Limit {
					full++
				}
			}
		}
		for range 10 {
			w.moveLoadAndDisturb()
		}
		if full < looks/5 {
			t.Errorf("only %d of %d sums reach the limit", full, looks)
		}
	}
}

// moveLoadAndDisturb moves the load to other nodes, while one node suffers a fault or changes the
// configuration.
func (w *world) moveLoadAndDisturb() {
	h := w.hosts[w.rng.IntN(len(w.hosts))]
	undo := func() {}
	switch w.rng.IntN(7) {
	case 0:
		h.Kill()
		undo = func() { h.Start(false) }
	case 1:
		h.stopAsPlanned()
		undo = func() { h.Start(false) }
	case 2:
		h.cut, undo = true, func() { h.cut = false }
	case 3:
		h.Core.Freeze(h.Reading(), h.WallMillis(), true)
		undo = func() { h.Core.Freeze(h.Reading(), h.WallMillis(), false) }
	case 4:
		w.until(20*time.Second, "the last change is in force", w.everywhere(h.Core.Epoch().ID))
		h.apply(core.Change{Document: h.edit(func(d *epoch.Document) { d.Nodes[0].Weight++; d.Budgets[0].Spec.Weights[0]++ })})
	}
	for i := range 12 {
		for _, other := range w.hosts {
			other.load[1] = float64(w.rng.IntN(3)/2) * 6000
		}
		w.run(500 * time.Millisecond)
		if i == 8 {
			undo()
		}
	}
}
