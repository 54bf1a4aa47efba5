//go:build slow

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/sim/bound"
)

func TestNoNodeLendsWhileItRefusesRepeats(t *testing.T) {
	t.Parallel()
	eachClass(t, 0, func(t *testing.T, w *world, class int) {
		a := w.hosts[0].hammer(0)
		w.run(2 * time.Second)
		b, c := w.hosts[1].hammer(class), w.hosts[2].send(900, enforce.Request{Class: class, Client: 7})
		w.run(2 * time.Second)
		w.during = func() {
			for _, h := range w.hosts {
				if h.share() < h.base() {
					t.Fatalf("%s enforces %d of its base of %d", h.Name, h.share(), h.base())
				}
			}
		}
		w.measure(4, a, b, c)
		if sum := a.served + b.served + c.served; sum < 495 || sum > 505 {
			t.Errorf("%d/s served together, want 500", sum)
		}
	})
}

func TestAnImpatientClientGainsNothingBesideAPoliteOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name              string
		at                int
		asks              float64
		percent, together int // minimums: the percentage of the polite client's requests served, and the total served per second
	}{
		{"a few at another node", 1, 10, 99, 480},
		{"at another node", 1, 300, 99, 465},
		{"a flood at another node gets all but the base", 1, 1000, 32, 490},
		{"at the same node", 0, 300, 99, 480},
		{"a flood at the same node gets all", 0, 1000, 48, 490},
	} {
		t.Run(c.name, func(t *testing.T) {
			eachClass(t, 0, func(t *testing.T, w *world, class int) {
				impatient := w.hosts[0].hammer(class)
				w.run(2 * time.Second)
				polite := w.hosts[c.at].send(c.asks, enforce.Request{Class: class})
				w.run(3 * time.Second)
				w.measure(max(5, int(300/c.asks)), polite, impatient) // long enough for at least 300 requests of the polite client
				if polite.served < polite.sent*c.percent/100 || polite.served+impatient.served < c.together {
					t.Errorf("want %d %% for the polite one and %d/s together", c.percent, c.together)
				}
			})
		})
	}
}

func TestABusyTenantGetsItsPartOfWhatNobodyElseWants(t *testing.T) {
	t.Parallel()
	for _, key := range []uint64{0, 7} {
		t.Run(fmt.Sprint("client ", key), func(t *testing.T) {
			eachClass(t, 500_000, func(t *testing.T, w *world, class int) {
				r := enforce.Request{Class: class, Tenant: 11, Client: key}
				busy := w.hosts[0].send(1000, r)
				w.run(3 * time.Second)
				w.measure(4, busy)
				if busy.served < 240 || busy.served > 260 {
					t.Errorf("alone: %d/s, want half of the limit", busy.served)
				}
				second := w.hosts[1].send(1000, r)
				w.run(8 * time.Second)
				w.measure(4, busy, second)
				if busy.served+second.served < 240 || busy.served+second.served > 260 {
					t.Errorf("at two nodes: %d/s, want half of the limit", busy.served+second.served)
				}
				second.stopped = true
				near, far := w.hosts[0].send(25, enforce.Request{Class: class, Tenant: 12}), w.hosts[2].send(330, enforce.Request{Class: class})
				w.run(3 * time.Second)
				w.measure(4, busy, near, far)
				if near.served < near.sent*98/100 || far.served < far.sent*98/100 {
					t.Error("the busy tenant takes from others")
				}
			})
		})
	}
}

func TestRepeatsKeepTheWindowBoundOnABadNetwork(t *testing.T) {
	t.Parallel()
	eachClass(t, 500_000, func(t *testing.T, w *world, _ int) {
		w.loss, w.jitter = 0.2, 80*time.Millisecond
		var admitted []bound.Admission
		for range 30 {
			h := w.hosts[w.rng.IntN(3)]
			c := h.send(1000, enforce.Request{Class: w.rng.IntN(h.Core.Budgets()[0].Classes()), Client: w.rng.Uint64N(4), Tenant: w.rng.Uint64N(2)})
			c.onServed = func() { admitted = append(admitted, bound.Admission{At: w.Now, Cost: 1}) }
			w.after(time.Duration(w.rng.Int64N(4e9)), func() { c.stopped = true })
			w.hosts[w.rng.IntN(3)].cut = w.rng.IntN(5) == 0
			w.run(time.Second)
		}
		report, err := bound.Check(bound.Config{Limit: w.limit, Burst: time.Second, Slots: 6}, admitted)
		if err != nil || !report.OK() || len(admitted) < 3000 {
			t.Errorf("%d admitted: %v, %v", len(admitted), report, err)
		}
	})
}
