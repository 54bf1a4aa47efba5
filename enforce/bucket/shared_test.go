package bucket

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// capacityOf returns a node's capacity from amounts in units. With the burst 0, it holds a period.
func capacityOf(burst time.Duration, own, borrowed int64, parts ...int64) *sharedbucket.Capacity {
	r := &sharedbucket.Capacity{Own: own * Unit, Burst: burst}
	for _, part := range parts {
		r.Parts = append(r.Parts, part*Unit)
	}
	if borrowed > 0 {
		r.Borrowed = []sharedbucket.BorrowedCapacity{{Amount: borrowed * Unit, Until: 10 * filled}}
	}
	return r
}

func sharing(cfg Config, r *sharedbucket.Capacity, rates ...int64) *Group {
	g := earning(cfg, rates...)
	g.SetCapacity(0, r)
	return g
}

// With a burst of a second, a quarter of the size follows the rate.
func TestTheSizesOfSharedBucketsFollowTheCapacity(t *testing.T) {
	const burst, period = time.Second, 0
	whole := func(r *sharedbucket.Capacity, lacks int64) *sharedbucket.Capacity {
		r.Own, r.Whole = r.Own-lacks, 40*Unit
		return r
	}
	atLeast := func(r *sharedbucket.Capacity, units int64) *sharedbucket.Capacity {
		r.MinSize = units * Unit
		return r
	}
	oneLends := Config{Lends: []bool{true, false}, Borrows: []bool{true, true}}
	for _, c := range []struct {
		name        string
		cfg         Config
		capacity    *sharedbucket.Capacity
		rates, want []int64
	}{
		{"the base share", Config{}, capacityOf(burst, 30, 0, 15, 15), []int64{20, 20}, []int64{40, 20, 20}},
		{"all rate is lent", Config{}, capacityOf(burst, 30, 0, 20, 10), []int64{0, 0}, []int64{30, 20, 10}},
		{"all capacity is lent", Config{}, capacityOf(burst, -5, 0, 15, 15), []int64{32, 8}, []int64{10, 10, 10}},
		{"both are lent", Config{}, capacityOf(burst, 0, 0, 15, 15), []int64{0, 0}, []int64{0, 0, 0}},
		{"a rate without any capacity", Config{Largest: 5}, capacityOf(burst, 0, 0, 0), []int64{1}, []int64{5, 5}},
		{"a class without a part", Config{}, capacityOf(burst, 30, 0, 30, 0), []int64{0, 0}, []int64{30, 30, 0}},
		{"borrowed capacity serves every class", Config{}, capacityOf(burst, 30, 7, 30, 0), []int64{0, 0}, []int64{37, 37, 7}},
		{"nearly the whole bucket", Config{}, whole(capacityOf(burst, 30, 0, 30), sharedbucket.Rounding), []int64{40}, []int64{40, 40}},
		{"less than that", Config{}, whole(capacityOf(burst, 30, 0, 30), sharedbucket.Rounding+1), []int64{40}, []int64{39, 39}},
		{"one class needs no second request", lending(2), capacityOf(burst, 1, 0, 1, 0), []int64{0, 0}, []int64{1, 2, 0}},
		{"two classes do", lending(2), capacityOf(burst, 1, 0, 1, 1), []int64{0, 0}, []int64{2, 2, 2}},
		{"unless they do not lend", Config{}, capacityOf(burst, 1, 0, 1, 1), []int64{0, 0}, []int64{1, 1, 1}},
		{"a small lender has space to lend from", oneLends, capacityOf(burst, 30, 0, 2, 2), []int64{0, 0}, []int64{30, 5, 2}},
		{"a lender without a part has none", oneLends, capacityOf(burst, 30, 0, 0, 30), []int64{0, 0}, []int64{30, 0, 30}},

		{"a period", Config{}, capacityOf(period, 600, 0, 400, 200), []int64{2, 1}, []int64{600, 400, 200}},
		{"a class with more of the rate", Config{}, capacityOf(period, 600, 0, 400, 200), []int64{1, 3}, []int64{600, 400, 450}},
		{"a period with borrowed capacity", Config{}, capacityOf(period, 600, 50, 400, 200), []int64{2, 1}, []int64{650, 450, 250}},
		{"a period with lent capacity", Config{}, capacityOf(period, 300, 0, 400, 200), []int64{2, 1}, []int64{300, 300, 200}},
		{"the minimum size", Config{}, atLeast(capacityOf(period, 3, 0, 2, 1), 50), []int64{2, 1}, []int64{50, 50, 50}},
		{"a period without a rate", Config{}, capacityOf(period, 600, 0, 400, 200), []int64{0, 0}, []int64{0, 0, 0}},
	} {
		g := sharing(c.cfg, c.capacity, c.rates...)
		if got := sizesOf(g, sec); !slices.Equal(got, c.want) || g.HoldsPeriod() != (c.capacity.Burst == period) || g.KeepsBucket() == g.HoldsPeriod() {
			t.Errorf("%s: got %v, want %v; holds a period: %t", c.name, got, c.want, g.HoldsPeriod())
		}
	}
}

func TestNoSharedBucketStoresTokensAfterTheEndOfItsSchedule(t *testing.T) {
	g := sharing(Config{}, capacityOf(time.Second, 30, 0, 30), 40)
	g.set(0, []Step{stepOf(filled, 40)})
	if got := tokensOf(g, filled); !slices.Equal(got, []int64{0, 0}) {
		t.Errorf("got %v", got)
	}
}

func TestStoredTokensAreSpentWithoutARate(t *testing.T) {
	g := sharing(Config{}, capacityOf(time.Second, 30, 0, 30), 0)
	g.At(sec).Deposit(0, 5*Unit)
	if first, second := g.decide(sec, 0, 5), g.decide(sec, 0, 1); !first.OK || second.why != cause.Class {
		t.Errorf("got %+v, then %+v", first, second)
	}
}

func TestADepositIsDroppedIfADecisionHasPassedItsDeadline(t *testing.T) {
	const deadline = 10 * sec
	for _, c := range []struct{ read, decided, want int64 }{{deadline - 1, deadline - 1, 5}, {deadline - 1, deadline, 0}, {deadline, deadline + 1, 5}} {
		r := capacityOf(time.Second, 30, 0, 30)
		r.Deadlines = []int64{deadline}
		g := sharing(Config{}, r, 0)
		v := g.At(c.read)
		g.decide(c.decided, 0, 1)
		v.Deposit(0, 5*Unit)
		if got := tokensOf(g, c.decided); !slices.Equal(got, []int64{c.want, c.want}) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestAClassGetsADepositBeyondTheBudgetsSizeOnlyInABucketOfABurst(t *testing.T) {
	for burst, want := range map[time.Duration]int64{time.Second: 10, 0: 0} {
		g := sharing(Config{}, capacityOf(burst, 30, 0, 30, 30), 1, 1)
		g.At(0).Deposit(0, 100*Unit)
		g.At(0).Deposit(1, 10*Unit)
		if got := tokensOf(g, 0)[2]; got != want {
			t.Errorf("burst %v: got %d, want %d", burst, got, want)
		}
	}
}

func TestAWithdrawalLeavesEachClassItsPartOfTheFloor(t *testing.T) {
	g := sharing(Config{}, capacityOf(0, 100, 0, 50, 50), 1, 1)
	taken := g.At(filled).Withdraw(0, 100*Unit, 20*Unit)
	if got := tokensOf(g, filled); taken != 40*Unit || !slices.Equal(got, []int64{60, 10, 50}) {
		t.Errorf("got %d, which leaves %v", taken, got)
	}
}

func TestAWithdrawalLeavesTheLendersHalfInTheBudgetOnlyInABucketOfABurst(t *testing.T) {
	for burst, want := range map[time.Duration]int64{time.Second: 50, 0: 20} {
		g := sharing(lending(2), capacityOf(burst, 100, 0, 30, 100), 0, 1)
		g.At(0).Deposit(0, 30*Unit)
		g.At(10*filled).Withdraw(0, 1000*Unit, 0)
		if got := tokensOf(g, 10*filled); got[0] != want || got[2] < 50 {
			t.Errorf("burst %v: got %v, want %d in the budget", burst, got, want)
		}
	}
}

func TestACallPaysItsCostAndItsEstimateOrNothing(t *testing.T) {
	for _, c := range []struct{ cost, ahead, kept, allowance, left int64 }{
		{10, 80, 10, 10, 10}, {10, 81, 10, 10, 100}, {10, 0, 90, 10, 90}, {10, 0, 91, 10, 100}, {10, 80, 0, 9, 100},
	} {
		a, _ := allowanceOf(c.allowance)
		g := sharing(Config{Allowance: a}, capacityOf(0, 100, 0, 100), 10)
		paid := g.At(filled).PayAhead(0, c.cost, c.ahead, c.kept*Unit)
		if got := tokensOf(g, filled); paid != (c.left < 100) || !slices.Equal(got, []int64{c.left, c.left}) {
			t.Errorf("%+v: got %t and %v", c, paid, got)
		}
	}
}

func TestARefundThatOverflowsAPeriodIsOfferedToPeersOnce(t *testing.T) {
	for _, c := range []struct {
		burst         time.Duration
		refund, spill int64
	}{{0, 50, 20}, {0, 10, 0}, {time.Second, 50, 0}} {
		g := sharing(Config{}, capacityOf(c.burst, 100, 0, 100), 10)
		g.decide(filled, 0, 30)
		g.Adjust(filled, 0, 0, -c.refund)
		if first, second := g.Spilled(0), g.Spilled(0); first != c.spill*Unit || second != 0 {
			t.Errorf("%+v: got %d, then %d", c, first, second)
		}
	}
}

func TestASuccessorKeepsTheCapacityTheLimitAndTheCorrectionsOfItsClasses(t *testing.T) {
	g := sharing(Config{}, capacityOf(0, 600, 0, 400, 200), 20, 10)
	g.SetWritten(writtenOf(100, 70, 30))
	next := newGroup(Config{Classes: 2, Cores: 1}, filled)
	next.Inherit(g.Retire(filled), []int{-1, 1}, Clean(filled, []Step{stepOf(forever, 0, 10)}, 2))
	g.Adjust(filled, 1, 1, 50)
	g.Adjust(filled, 0, 0, -500) // of the removed class
	if got := tokensOf(next, filled); !slices.Equal(got, []int64{600, 0, 150}) || next.Exact(1).Admitted != 50 || next.Exact(0) != (Counts{}) {
		t.Errorf("got %v, and the counts %+v and %+v", got, next.Exact(0), next.Exact(1))
	}
	v := next.At(filled)
	for class, want := range []int64{100, 30} {
		if got := v.AppendRateSupply(nil, class, 0, cause.Class)[0].Step; got != want*Unit {
			t.Errorf("class %d may get the rate %d, want %d units", class, got, want)
		}
	}
	if got := v.Limit(1, v.Bucket(1)).Quota; got != 30 {
		t.Errorf("got the quota %d", got)
	}
}

// The bound of a shared bucket rests on this: a node never stores more than the capacity that it has.
func TestABucketOfABurstIsAsLargeAsTheNodesCapacityAtEachMoment(t *testing.T) {
	g := earning(Config{}, 40)
	g.SetCapacity(0, &sharedbucket.Capacity{
		Own: 30 * Unit, Parts: []int64{30 * Unit}, Burst: time.Second,
		Borrowed: []sharedbucket.BorrowedCapacity{{Amount: 5 * Unit, Until: 20 * sec}, {Amount: 100 * Unit, Until: 10 * sec}, {Amount: 1000 * Unit, Until: 0}},
	})
	for _, c := range []struct{ now, want int64 }{{10*sec - 1, 145}, {10 * sec, 45}, {20*sec - 1, 45}, {20 * sec, 40}} {
		if got := tokensOf(g, c.now); !slices.Equal(got, []int64{c.want, c.want}) {
			t.Errorf("at %d: got %v, want %d", c.now, got, c.want)
		}
	}
}
