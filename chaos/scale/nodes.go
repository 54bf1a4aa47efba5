package main

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/report"
)

// coreSteps measures whole cores with one budget: a node's bandwidth when quiet and while a
// flood moves from node to node, and the time until the flooded node has 99 % of its new target.
func coreSteps(nodes int, loss float64, steps int) (report.Claim, error) {
	limit := int64(nodes) * 10_000
	const idle = 1_000_000 // milli-units/s of each class
	w, r := engine.New(setup(nodes, limit)), sim.NewRand(5)
	budget := w.Budgets[0]
	var t traffic
	for _, h := range w.Hosts {
		h.Outbox, h.Load[0] = &sender{h, w.Hosts, &t}, []int64{idle, idle}
	}
	w.Start()
	w.Run(2*term + 1500*time.Millisecond) // until start-up no longer affects the rows
	t, w.Net.Loss = traffic{}, int64(loss*1e6)
	w.Run(2400 * time.Millisecond)
	quiet, quietUDP := t.mbit(nodes, 2.4), t.mbitUDP(nodes, 2.4)
	began := w.Now
	t = traffic{}
	want := (budget.Limit - allocator.Rate(nodes-1)*2000*allocator.Unit) * 99 / 100
	var took []float64
	for range steps {
		busy := w.Hosts[r.IntN(nodes)]
		w.RunUntil(w.Now + r.Int64N(int64(tick)))
		start := w.Now
		busy.Feed()
		busy.Load[0][1] = 3 * limit * 1000
		if !await(w, func() bool { return busy.Share(budget.Name) >= want }) && w.Err() == nil {
			return report.Claim{}, fmt.Errorf("%d nodes: the busy one enforces %d of %d", nodes, busy.Share(budget.Name), want)
		}
		took = append(took, float64(w.Now-start)/1e6)
		busy.Feed()
		busy.Load[0][1] = idle
		w.Run(1500 * time.Millisecond)
	}
	if err := w.Err(); err != nil {
		return report.Claim{}, fmt.Errorf("%d nodes: %w", nodes, err)
	}
	span := time.Duration(w.Now - began).Seconds()
	fmt.Printf("%4d nodes x 1 budget, whole cores, loss %.0f %%: %.2f Mbit/s out per node when quiet (%.2f with UDP/IP headers), %.2f (%.2f) with a flood every %.1f s, largest datagram %d B; 99 %% of the target after %s; sum of shares at most %.4f of the budget\n",
		nodes, loss*100, quiet, quietUDP, t.mbit(nodes, span), t.mbitUDP(nodes, span), span/float64(steps), t.largest, spread(took), float64(budget.Peak)/1e6)
	return report.AtMost(fmt.Sprintf("Mbit/s out per node, %d nodes without floods", nodes), quiet, 1.5), nil
}

// mbit returns the mean outgoing Mbit/s per node.
func (t traffic) mbit(nodes int, seconds float64) float64 {
	return float64(t.bytes) * 8 / 1e6 / float64(nodes) / seconds
}

func (t traffic) mbitUDP(nodes int, seconds float64) float64 {
	t.bytes += t.datagrams * udp
	return t.mbit(nodes, seconds)
}
