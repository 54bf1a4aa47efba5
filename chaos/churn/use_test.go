//go:build slow

package churn

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// serving returns the hosts that a load balancer would use: the members that have a base share and
// are not stopping.
func (w *world) serving() []*engine.Host {
	return slices.DeleteFunc(w.running(), func(h *engine.Host) bool {
		at := h.Core.Position()
		return w.stopping[h] || at < 0 || h.Budget("b0").View.Ceilings[at] == 0
	})
}

// flood offers single requests to the serving hosts in turn.
func (w *world) flood(perSecond int64, turn int) {
	if hosts := w.serving(); len(hosts) > 0 {
		h := hosts[turn%len(hosts)]
		h.Decide(h.Reading(), 0, 0, 1)
	}
	w.At(w.Now+1e9/perSecond, engine.Custom, func() { w.flood(perSecond, turn+1) })
}

func TestTheBudgetStaysInUseFromThreeToThirtyToTwo(t *testing.T) {
	const rate = 1000
	for name, takeover := range map[string]*int64{"plain": nil, "takeover": new(int64(1_000_000))} {
		t.Run(name, func(t *testing.T) {
			s := setup(1, 3)
			s.Limits = []int64{rate}
			s.Classes = 1
			s.SingleRequest = false
			s.MaxCost = 1
			s.Amend = func(d *epoch.Document) { d.Auto, d.Budgets[0].TakeoverPPM = rules(), takeover }
			w := newWorld(s)
			w.flood(2*rate, 0)
			w.Run(4 * time.Second)
			uses := func(what string, least float64, phase func()) {
				from, before := w.Now, w.Budgets[0].Admitted[0]
				phase()
				use := 100 * float64(w.Budgets[0].Admitted[0]-before) / (rate * time.Duration(w.Now-from).Seconds())
				t.Logf("%s: %.1f%% of the budget used", what, use)
				if use < least || w.Err() != nil {
					t.Errorf("%s: want at least %.0f%% (violation: %v)", what, least, w.Err())
				}
			}
			stay := func() { w.Run(3 * time.Second) }
			uses("3 nodes", 98, stay)
			w.add(27)
			uses("growing", 95, func() { w.expect(t, "30 nodes", 15*time.Second, w.settled) })
			uses("30 nodes", 98, stay)
			w.stop(w.Hosts[:28]...)
			uses("shrinking", 80, func() {
				end := w.Now + int64(time.Second) // so that settling sooner does not make the same loss a larger part
				w.expect(t, "2 nodes", 3*time.Second, w.settled)
				w.RunUntil(end)
			})
			uses("2 nodes", 98, stay)
		})
	}
}
