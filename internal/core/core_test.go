package core

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

// These tests need access to the core's internals. Tests of entire clusters are in chaos/scenarios.

func TestMetersAreReadSeldomWithoutDemandAndOftenFromTheFirstRequestOn(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	readings := func(d time.Duration, requests int) (n int) {
		const step = 5 * time.Millisecond
		for range d / step {
			p.now += int64(step)
			for range requests {
				b.core.Budgets()[0].Limiter.Decide(p.now, 1, 1)
			}
			last := b.core.timing.sampleDue
			b.core.Turn(p.now, uint64(p.now/1e6), false)
			if b.core.timing.sampleDue != last {
				n++
			}
		}
		return n
	}
	if n := readings(2*time.Second, 0); n < 15 || n > 25 {
		t.Errorf("%d readings in 2 s without demand, want 20", n)
	}
	readings(100*time.Millisecond, 100)
	if n := readings(2*time.Second, 100); n < 75 {
		t.Errorf("%d readings in 2 s under load, want 100", n)
	}
	readings(30*time.Second, 0) // wait until the demand estimate is zero
	if n := readings(2*time.Second, 0); n > 25 {
		t.Errorf("%d readings in 2 s without demand again, want 20", n)
	}
}

func TestANodeWithoutLoansSettlesOnlyBudgetsThatNeedALoan(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	p.ticks(10)
	b.full = true // with a full disk the node cannot lend, so it stays without loans
	looksAgain := func() bool {
		p.ticks(30)
		view := &b.core.Budgets()[1].View
		view.Weights[0] = -1
		p.ticks(int(2 * time.Second / testTick))
		return view.Weights[0] != -1
	}
	if looksAgain() {
		t.Error("the node settles a budget without demand")
	}
	p.demand(1, 1, 2000)
	if !looksAgain() || !b.core.Ledger().Quiet() {
		t.Error("the node skips a budget in which a peer needs a loan")
	}
}

func TestAStatusRequestDoesNotHideAFailedPeerFromAnIdleBudget(t *testing.T) {
	t.Parallel()
	p, b := threeNodes(t)
	p.ticks(30)
	for range 30 { // the peers send nothing
		p.now += int64(testTick)
		_, _ = b.core.Explain(p.now, b.core.Budgets()[0], 0, 0)
		b.core.pass(p.now, uint64(p.now/1e6), true)
	}
	if live := b.core.Budgets()[1].View.Live; live[1] || live[2] {
		t.Errorf("live: %v", live)
	}
}

func TestMalformedPacketsChangeNothing(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(5, 1))
	p.demand(0, 0, 4000)
	p.ticks(15)
	rng := rand.New(rand.NewPCG(9, 9))
	for range 20_000 {
		packet := slices.Clone(p.log[rng.IntN(len(p.log))])
		for range 1 + rng.IntN(4) {
			packet[rng.IntN(len(packet))] = byte(rng.Uint32())
		}
		if rng.IntN(3) == 0 {
			packet = packet[:rng.IntN(len(packet))]
		}
		to := p.boxes[rng.IntN(5)].core
		// Deliver only packets that fail to decode. A damaged packet that still decodes would be a
		// forgery, which the gossip key prevents.
		if _, ok := to.rows.Decode(p.now, "n004", packet); !ok {
			to.Receive(p.now, "n004", packet)
		}
	}
	for tick := range 51 {
		if got := p.boxes[0].core.Budgets()[0].Limiter.Schedule().Share(p.now, nil); got < 1980*allocator.Unit {
			t.Fatalf("%d ticks later the busy node enforces %d, want 99 %% of 2000/s", tick, got)
		}
		p.ticks(1)
	}
}
