package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
)

// The test needs no check of the limit of its own, because populate checks the sum of the nodes'
// shares and the proxies' quotas after every event.
func TestALenderRenewsItsOwnQuotasWhileItsOldLoanRunsOut(t *testing.T) {
	t.Parallel()
	for _, alone := range []bool{false, true} {
		t.Run(fmt.Sprint("cut off: ", alone), func(t *testing.T) {
			w := newWorld(t, 462, twoBudgets)
			w.alter = delegates
			p := populate(w, 1)
			for _, e := range p.all {
				e.greedy = true
			}
			w.start()
			h, e := w.hosts[3], p.all[3]
			w.hosts[0].load[0], h.load[0] = 20_000, 1000
			w.run(8 * time.Second)
			old, l := promise{"origin", 0, h.incarnation}, h.Core.Budgets()[0].Limiter
			holds := e.promised[old]
			rate := min(holds[len(holds)-1].Rate, l.Schedule().Lasting())
			former := map[string]core.FormerQuotas{"origin": {Delegated: l.Schedule().Delegated(h.Reading(), nil), Own: rate}, "second": {Delegated: e.spending("second")}}
			h.Kill()
			h.cut = alone
			h.Start(false)
			h.Core.ReserveKnown(h.Reading(), former, time.Duration(envoyHold))
			w.run(time.Second)
			if !h.Core.Ledger().Standing().Quarantine || rate < 900*allocator.Unit {
				t.Fatalf("the test needs a quarantine and a quota; the quota is %d", rate)
			}
			l = h.Core.Budgets()[0].Limiter
			if _, ok := l.Schedule().TakeOver(h.Reading(), 0, "test", rate); ok == alone {
				t.Fatalf("taken over: %v; only a node that its peers have confirmed may", ok)
			}
			if alone {
				return
			}
			e.promised[promise{"origin", 0, h.incarnation}], e.promised[old] = holds[len(holds)-1:], nil
			for range 50 {
				w.run(100 * time.Millisecond)
				if got := e.spending("origin"); got < rate*9/10 {
					t.Fatalf("its Envoys have %d and had %d", got, rate)
				}
			}
		})
	}
}

func TestAResumedQuotaCanBeRenewedBeforeItsDemandIsMeasured(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 460, twoBudgets)
	w.alter = delegates
	w.start()
	h := w.hosts[0]
	h.load[0], w.hosts[1].load[0] = 20_000, 20_000
	w.run(6 * time.Second)
	h.Kill()
	clear(h.load[:])
	h.Start(false)
	rate, l := h.base()*9/10, h.Core.Budgets()[0].Limiter
	h.Core.ReserveKnown(h.Reading(), map[string]core.FormerQuotas{"origin": {Delegated: rate, Own: rate}}, 10*time.Second)
	accepts := func() bool { _, ok := l.Schedule().TakeOver(h.Reading(), 0, "test", rate); return ok }
	if accepts() {
		t.Fatal("taken over before peers confirmed the restart")
	}
	w.until(5*time.Second, "the quota is taken over", accepts)
	if accepts() {
		t.Fatal("taken over twice")
	}
	w.run(time.Second)
	if got := l.Schedule().Delegable(h.Reading(), 0, "test", h.Reading()+int64(10*time.Second)); got < rate {
		t.Errorf("%d of %d can be renewed", got, rate)
	}
}
