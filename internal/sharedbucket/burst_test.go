package sharedbucket_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// newBurstCluster returns nodes with full buckets of one second each.
func newBurstCluster(t *testing.T, seed uint64, nodes int) *cluster {
	w := newCluster(t, seed, nodes)
	w.burst = time.Second
	for _, n := range w.nodes {
		w.start(n)
	}
	w.run(4*time.Second, nil)
	return w
}

// spend admits as many of the node's waiting units as it has tokens for.
func (w *cluster) spend(n *node) {
	for n.waiting > 0 && n.limiter.Decide(w.now, 0, 10).OK {
		n.waiting, w.spent = max(n.waiting-10*unit, 0), w.spent+10*unit
	}
}

// lendAllTo moves the entire rate to one node.
func (w *cluster) lendAllTo(n *node) {
	for _, other := range w.nodes {
		w.setRate(other, 0)
	}
	w.setRate(n, int64(len(w.nodes))*base)
}

// wantAtMostOneBurst checks the sizes of the buckets. The minimum size of 100 units is not counted.
func (w *cluster) wantAtMostOneBurst() {
	w.t.Helper()
	var sum int64
	for _, n := range w.nodes {
		if _, size := w.level(n); size > 100*unit {
			sum += size
		}
	}
	if most := int64(len(w.nodes)) * base; sum > most {
		w.reportViolation("the buckets together", sum, most)
		w.t.FailNow()
	}
}

func TestANodeWithoutARateServesABurstFromItsPeers(t *testing.T) {
	w := newBurstCluster(t, 0, 5)
	w.lendAllTo(w.nodes[4])
	n := w.nodes[0]
	n.waiting = 3000 * unit // four times the bucket that it keeps
	w.run(500*time.Millisecond, func() { w.spend(n) })
	if n.waiting > 0 {
		t.Errorf("%d units still wait", n.waiting/unit)
	}
	w.run(10*time.Second, nil)
	for _, n := range w.nodes {
		if !n.account.Quiet() {
			t.Errorf("%s still exchanges messages ten seconds later", n.name)
		}
	}
}

// A restarted node has no record of what it had lent, and the bound has no term for that.
func TestRuleCapacitySettles_ARestartedDonorWaitsForItsGrantsToExpire(t *testing.T) {
	w := newBurstCluster(t, 0, 2)
	asker, donor := w.nodes[0], w.nodes[1]
	asker.waiting = 500 * unit
	w.run(200*time.Millisecond, nil)
	if _, size := w.level(asker); size <= base {
		t.Fatal("no capacity was borrowed")
	}
	asker.stalled = w.now + int64(time.Hour)
	w.start(donor)
	w.run(4*time.Second, w.wantAtMostOneBurst)
	_, size := w.level(donor)
	w.wantTokens("the donor's capacity in the end", size, base)
}

// The donor's bucket is large because of its borrowed rate, which it may lose at any time.
func TestRuleOwnCapacityOnly_ADonorGrantsOnlyWhatItCanWithhold(t *testing.T) {
	w := newBurstCluster(t, 0, 4)
	donor := w.nodes[0]
	w.lendAllTo(donor)
	w.run(time.Second, nil)
	for _, n := range w.nodes[1:] {
		n.waiting = 2000 * unit
	}
	w.run(time.Second, w.wantAtMostOneBurst)
}

func TestRuleOwnCapacityOnly_ClaimsGetOnlyWhatTheDonorCanWithhold(t *testing.T) {
	w := newBurstCluster(t, 0, 4)
	for _, n := range w.nodes[1:] {
		n.waiting, n.claim = 3000*unit, 3000*unit
	}
	w.run(3*time.Second, w.wantAtMostOneBurst)
	if _, size := w.level(w.nodes[1]); size < 3000*unit {
		t.Errorf("the oldest claim has a bucket of %d", size/unit)
	}
}

func TestTheNodesNeverAdmitMoreThanOneBucketOfABurstWould(t *testing.T) {
	moved := false
	for seed := range *seeds {
		w := newBurstCluster(t, seed, 2+int(seed%3))
		r, nodes := w.rand, int64(len(w.nodes))
		w.deliver = func(_, _ *node, n sharedbucket.Message) (delays []int64) {
			moved = moved || n.Kind == sharedbucket.Grant && n.Tokens > 0 && n.Capacity > 0
			for range r.IntN(4) {
				delays = append(delays, r.Int64N([]int64{step, 4 * step, 3 * sharedbucket.Term}[r.IntN(3)]))
			}
			return delays
		}
		depth := nodes * (base + 100*unit) // a bucket holds at least one request
		central := depth
		w.run(3*time.Minute, func() {
			central = min(central+sharedbucket.Amount(nodes*base, time.Duration(step)), depth)
			n := w.nodes[r.IntN(len(w.nodes))]
			switch r.IntN(100) {
			case 0:
				n.stalled = w.now + r.Int64N(2*sharedbucket.Term)
			case 1, 2:
				w.lendAllTo(n)
			case 3:
				rate := n.limiter.Savings().Rate(w.now, 0)
				w.start(n)
				w.setRate(n, rate)
			case 4, 5, 6, 7, 8:
				n.waiting = r.Int64N(nodes * base)
				n.claim = n.waiting * r.Int64N(2)
			}
			// Spend only now and then, so that fetched tokens stay stored while the donors refill.
			w.spent = 0
			if r.IntN(20) == 0 {
				for _, n := range w.nodes {
					w.spend(n)
				}
			}
			central -= w.spent
			if tokens, _ := w.sums(); tokens > central {
				t.Fatalf("seed %d: the nodes hold %d tokens, and one bucket %d", seed, tokens/unit, central/unit)
			}
			w.wantAtMostOneBurst()
		})
	}
	if !moved {
		t.Error("no grant had both tokens and capacity")
	}
}
