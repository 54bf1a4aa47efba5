package main

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/engine"
)

// realOutbox can send each peer its own row, like that of a real node. Only then does a core leave
// out rows and defer readings. A plain host of the simulator sends every row to every peer.
type realOutbox struct {
	*engine.Host
	peers []*engine.Host
}

var _ core.EachOutbox = realOutbox{}

func (o realOutbox) Lossy() bool { return false }

func (o realOutbox) PublishEach(_ bool, packet func(name string, lossy bool) []byte) {
	for _, to := range o.peers {
		if to == o.Host {
			continue
		}
		if p := packet(to.Name, false); p != nil {
			o.Send(to, slices.Clone(p))
		}
	}
}

// calmRun is the result of calm traffic that a flood at one node follows.
type calmRun struct {
	turns    int           // of all control loops, before the flood
	reaction time.Duration // until the flooded node has half of the limit
}

// floodGap is the time between the flood's requests. The flood is small, so that its detection depends on
// the length of each reading.
const floodGap = 8 * time.Millisecond

func runCalm(t *testing.T, seed uint64, saves bool) (r calmRun) {
	t.Helper()
	c := testCase{
		seed: seed, weights: equal(7), far: true, limit: 100, reserves: []int{100},
		fault: crash, // only for takeover: 0%, as subak init writes it
		flows: []flow{{shape: steady, size: 0.1, nodes: []int{0, 1, 2, 3, 4, 5, 6}}},
	}
	w, err := c.newWorld()
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range w.Hosts {
		h.Turned = func() { r.turns++ }
		if saves {
			h.Outbox = realOutbox{h, w.Hosts}
		}
	}
	w.Start()
	w.Run(startup)
	to := &cluster{clock: c.newClock(w), requests: []engine.Request{{NoWait: true}}}
	got := c.send(to)[account{}]
	w.Run(lead)
	r.turns = 0
	w.Run(5*time.Second + time.Duration(seed)*37*time.Millisecond) // the flood begins in another phase of the tick
	if got.offered == 0 || got.served != got.offered {
		t.Errorf("seed %d: %d of %d calm requests were served", seed, got.served, got.offered)
	}
	turns, flooded := r.turns, w.Hosts[seed%7]
	for ; flooded.Share("b0") < 50*allocator.Unit && r.reaction < 3*time.Second; r.reaction += floodGap {
		flooded.Serve(engine.Request{Cost: 1, NoWait: true}, func(bool, time.Duration) {})
		w.Run(floodGap)
	}
	if err := w.Err(); err != nil {
		t.Errorf("seed %d: %v", seed, err)
	}
	return calmRun{turns, r.reaction}
}

func TestCalmNodesWakeUpLessAndReactAsSoon(t *testing.T) {
	t.Parallel()
	const seeds = 7
	var plain, saving calmRun
	for seed := range uint64(seeds) {
		p, s := runCalm(t, seed, false), runCalm(t, seed, true)
		plain = calmRun{plain.turns + p.turns, plain.reaction + p.reaction/seeds}
		saving = calmRun{saving.turns + s.turns, saving.reaction + s.reaction/seeds}
	}
	t.Logf("%d turns and a reaction in %v, instead of %d and %v", saving.turns, saving.reaction, plain.turns, plain.reaction)
	atMost(t, "turns, as a part of those without savings", float64(saving.turns)/float64(plain.turns), 0.4)
	atMost(t, "milliseconds by which the reaction is slower", float64((saving.reaction - plain.reaction).Milliseconds()), 10)
}
