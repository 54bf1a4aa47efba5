package sharedbucket_test

import (
	"flag"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

var seeds = flag.Uint64("seeds", 4, "how many seeds the search for a broken bound tries")

// The test models the origin's bucket independently. If the nodes together never hold more tokens
// than that bucket, the origin refuses no call that they paid in full.
func TestTheNodesNeverHoldMoreThanOneBucketWould(t *testing.T) {
	borrowed, moved := false, false
	for seed := range *seeds {
		w := newCluster(t, seed, 2+int(seed%3))
		r, nodes, restarts := w.rand, int64(len(w.nodes)), seed%2 == 1
		depth := nodes * capacity
		if restarts { // a restarted node has no record of the capacity that it had lent
			depth += sharedbucket.Amount(nodes*base, time.Duration(sharedbucket.Term))
		}
		var cut *node
		w.deliver = func(from, to *node, n sharedbucket.Message) (delays []int64) {
			moved = moved || n.Kind == sharedbucket.Grant && n.Tokens > 0
			for range r.IntN(4) {
				if from != cut && to != cut {
					delays = append(delays, r.Int64N([]int64{step, 4 * step, 3 * sharedbucket.Term}[r.IntN(3)]))
				}
			}
			return delays
		}
		origin, wants := nodes*capacity, make([]int64, nodes)
		w.run(3*time.Minute, func() {
			origin = min(origin+sharedbucket.Amount(nodes*base, time.Duration(step)), depth)
			i := r.IntN(len(w.nodes))
			n := w.nodes[i]
			switch r.IntN(400) {
			case 0:
				n.stalled = w.now + r.Int64N(int64(period))
			case 1:
				cut = []*node{n, nil, nil}[r.IntN(3)]
			case 2, 3: // simulate a loan that moves nearly all of the rate between nodes
				for _, other := range w.nodes {
					w.setRate(other, unit)
				}
				w.setRate(n, nodes*(base-unit))
			case 4:
				if tokens, _ := w.level(n); restarts && tokens >= 0 {
					rate := n.limiter.Savings().Rate(w.now, 0)
					w.start(n)
					w.setRate(n, rate)
				}
			case 5, 6:
				clear(wants)
			case 7, 8, 9, 10:
				wants[i] = 1 + r.Int64N([]int64{500, 5000, nodes * capacity / unit}[r.IntN(3)])
			}
			w.spent = 0
			for i, n := range w.nodes {
				if wants[i] > 0 && w.call(n, wants[i]) != nil && r.IntN(8) == 0 {
					wants[i] = 0
				}
				_, size := w.level(n)
				borrowed = borrowed || size > capacity
			}
			origin -= w.spent
			if tokens, size := w.sums(); tokens > origin+nodes*unit || !restarts && size > depth+nodes*unit {
				t.Fatalf("seed %d: the nodes hold %d tokens in a capacity of %d, and one bucket %d in %d", seed, tokens/unit, size/unit, origin/unit, depth/unit)
			}
		})
	}
	if !borrowed || !moved {
		t.Errorf("capacity was borrowed: %v, tokens moved: %v", borrowed, moved)
	}
}

func TestRuleGrantOnce_DuplicateMessagesMoveTokensOnce(t *testing.T) {
	w := newCluster(t, 0, 3)
	w.freeze()
	first := true
	w.deliver = func(_, _ *node, n sharedbucket.Message) []int64 {
		if n.Kind == sharedbucket.Grant && first {
			first = false
			return nil
		}
		return []int64{step, 2 * step, 10 * step, 2 * sharedbucket.Term}
	}
	for range 9 {
		if w.await(w.nodes[0], 5000, time.Second) == nil {
			t.Fatal("a call is refused although the peers have its tokens")
		}
	}
	w.run(10*time.Second, nil)
	tokens, _ := w.sums()
	w.wantTokens("left and spent", tokens+w.spent, 3*capacity)
}

func TestRuleShrinkFirst_TheDonorDoesNotRefillTokensInTransit(t *testing.T) {
	w := newCluster(t, 0, 2)
	asker, giver := w.nodes[0], w.nodes[1]
	given := int64(0)
	w.deliver = func(_, _ *node, n sharedbucket.Message) []int64 {
		if n.Kind != sharedbucket.Grant {
			return []int64{step}
		}
		if _, size := w.level(giver); size > capacity-n.Tokens {
			w.reportViolation("the donor's capacity plus the grant", size+n.Tokens, capacity)
		}
		given = n.Tokens
		return nil
	}
	w.call(asker, 15_000)
	w.await(asker, 15_000, time.Second)
	if given == 0 {
		t.Fatal("nothing was given")
	}
	w.run(5*time.Second, nil)
	_, size := w.level(giver)
	w.wantTokens("the donor's capacity in the end", size, capacity)
}

func TestRuleCapacityExpires_APausedNodeLosesBorrowedCapacityWithItsTokens(t *testing.T) {
	w := newCluster(t, 0, 3)
	n := w.nodes[0]
	w.call(n, 30_000)
	w.run(time.Second, nil)
	if tokens, _ := w.level(n); tokens < 30_000*unit {
		t.Fatalf("the node has gathered only %d tokens", tokens/unit)
	}
	n.stalled = w.now + int64(time.Hour)
	w.run(time.Duration(sharedbucket.Term), nil)
	if w.call(n, 30_000) != nil {
		w.reportViolation("admitted after the borrowed capacity expired", w.spent, capacity)
	}
}

func TestAnUnresponsivePeerKeepsNoCallWaitingForever(t *testing.T) {
	w := newCluster(t, 0, 3)
	w.deliver = func(*node, *node, sharedbucket.Message) []int64 { return nil } // drop all messages
	if w.await(w.nodes[0], 30_000, 3*time.Second) == nil {
		t.Fatal("the call still waits")
	}
	tokens, _ := w.level(w.nodes[0])
	w.wantTokens("the debt", tokens, capacity-30_000*unit)
}

func TestARefundThatDoesNotFitGoesToThePeers(t *testing.T) {
	w := newCluster(t, 0, 3)
	w.freeze()
	bill := w.await(w.nodes[0], 30_000, time.Second)
	w.run(time.Second, nil)
	enforce.AdjustAll(w.now, bill.Tickets, []int64{0})
	w.run(5*time.Second, nil)
	tokens, _ := w.sums()
	w.wantTokens("after the refund", tokens, 3*capacity)
}

func TestTokensFollowTheCapacityToANodeThatJoins(t *testing.T) {
	w := newCluster(t, 0, 2)
	founder, joiner := w.nodes[0], w.nodes[1]
	w.start(joiner)
	w.freeze()
	w.configure(joiner, 0)
	w.configure(founder, 2*base)
	founder.account.Fill(w.now, nil)
	w.configure(founder, base)
	w.run(time.Second, nil)
	w.configure(joiner, base)
	w.run(time.Second, nil)
	tokens, _ := w.level(joiner)
	w.wantTokens("at the new node", tokens, capacity)
}

func TestCheckpointedTokensKeepTheirCapacity(t *testing.T) {
	w := newCluster(t, 0, 3)
	n := w.nodes[0]
	w.call(n, 30_000)
	w.run(time.Second, nil) // the node has now borrowed capacity, filled with tokens
	w.wantTokens("stowed", n.account.Checkpoint(w.now)[0], capacity)
	w.configure(n, base)
	w.run(period, nil)
	if tokens, _ := w.sums(); tokens > 2*capacity+unit {
		w.reportViolation("stored besides them", tokens, 2*capacity)
	}
}

func TestSavedTokensDoNotDefeatALowerRate(t *testing.T) {
	w := newCluster(t, 0, 3)
	w.freeze()
	for _, n := range w.nodes {
		n.factor = 80
		w.configure(n, base)
	}
	w.run(time.Second, nil)
	tokens, size := w.sums()
	w.wantTokens("the capacity", size, 3*capacity*80/100)
	w.wantTokens("saved", tokens, size/sharedbucket.KeptCapacityParts)
}

func FuzzParse(f *testing.F) {
	f.Add((&sharedbucket.Message{Kind: sharedbucket.Request, Budget: "tokens", Class: "default", ID: sharedbucket.ID{3, 1 << 50}, Tokens: sharedbucket.AmountMax, Capacity: sharedbucket.AmountMax, InUse: sharedbucket.AmountMax, Goal: 4, Since: 5}).Append(nil))
	f.Add([]byte{2, 0, 0, 0, 0, 0, 0, 0, 0, 200})
	f.Fuzz(func(t *testing.T, b []byte) {
		n, ok := sharedbucket.Parse(b)
		if !ok {
			return
		}
		if again, _ := sharedbucket.Parse(n.Append(nil)); again != n {
			t.Errorf("%+v is read back as %+v", n, again)
		}
		w := newCluster(t, 0, 2)
		w.freeze()
		n.Class = "default"
		w.nodes[0].account.Receive(w.now, "n1", &n, w.sender(w.nodes[0]))
		w.run(time.Second, nil)
		if tokens, size := w.sums(); max(tokens, size) > 2*(capacity+unit) {
			t.Errorf("%+v has made %d tokens in a capacity of %d", n, tokens/unit, size/unit)
		}
	})
}

func TestOfCallsThatRaceForTheSameTokensOnePasses(t *testing.T) {
	for range 100 {
		w := newCluster(t, 0, 1)
		var passed atomic.Int64
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if own := *w; own.call(w.nodes[0], 12_000) != nil {
					passed.Add(1)
				}
			})
		}
		wg.Wait()
		tokens, _ := w.level(w.nodes[0])
		w.wantTokens("left", tokens, capacity-12_000*unit)
		if passed.Load() != 1 {
			t.Fatalf("%d calls have passed", passed.Load())
		}
	}
}

func TestACallAboveThePeriodLimitIsRefusedPermanentlyAndFetchesNothing(t *testing.T) {
	w := newCluster(t, 0, 3)
	w.deliver = func(_, _ *node, n sharedbucket.Message) []int64 {
		t.Errorf("sent %+v", n)
		return nil
	}
	bill := billOf(w.nodes[0], 60_001)
	if bill.Admit(w.now, 60_001) || bill.Tickets[0].Verdict().Reason != enforce.CostOverBurst {
		t.Errorf("got %+v", bill.Tickets[0].Verdict())
	}
	w.run(time.Second, nil)
}

func TestTokensOfAPeerDoNotPassAnAllowance(t *testing.T) {
	w := newCluster(t, 0, 3)
	n, allowance, purse := w.nodes[0], &bucket.Allowance{}, &bucket.Purse{}
	purse.Add(25_000)
	allowance.Set([]bucket.Window{{{Purse: purse, Until: math.MaxInt64}}})
	n.limiter = n.limiter.Succeed(w.now, enforce.LimiterConfig{Classes: 1, LargestCost: 100, Allowance: allowance}, []int{0},
		[]bucket.Step{{Until: math.MaxInt64, Total: 1, Classes: []allocator.Rate{1}}})
	w.configure(n, base)
	for w.await(n, 5000, time.Second) != nil {
	}
	if w.spent != 25_000*unit || purse.Left() != 0 {
		t.Errorf("%d tokens were admitted, and the allowance has %d left", w.spent/unit, purse.Left())
	}
}
