package bucket

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/tier"
)

// lawRun applies random operations to a group. Each operation checks its own contract.
type lawRun struct {
	*testing.T
	rng   *rand.Rand
	cfg   Config
	g     *Group
	now   int64
	steps []Step
	seen  map[string]bool
}

func TestEveryOperationMovesExactlyTheTokensThatItPromises(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(tier.Pick(300, 3000, 30_000)) {
		r := newLawRun(t, seed, seen)
		operations := []func(){r.pass, r.pass, r.take, r.take, r.take, r.take, r.wait, r.reschedule, r.adjust, r.withdraw, r.deposit, r.gather, r.transfer, r.succeed}
		for i := range 100 {
			operations[r.rng.IntN(len(operations))]()
			if t.Failed() {
				t.Fatalf("seed %d, operation %d: %+v with %+v at %d", seed, i, r.cfg, r.steps, r.now)
			}
		}
	}
	for _, event := range []string{"none", "class", "budget", "no-share", "too-large", "borrowed", "gathered", "waited"} {
		if !seen[event] {
			t.Errorf("no run has seen %q", event)
		}
	}
}

func newLawRun(t *testing.T, seed uint64, seen map[string]bool) *lawRun {
	r := &lawRun{T: t, rng: rand.New(rand.NewPCG(seed, 0)), seen: seen}
	r.cfg = Config{Classes: 1 + r.rng.IntN(4), Burst: time.Second, Largest: 1 + r.rng.Int64N(2), Cores: 1}
	if r.rng.IntN(4) > 0 {
		for range r.cfg.Classes {
			r.cfg.Lends, r.cfg.Borrows = append(r.cfg.Lends, r.rng.IntN(4) > 0), append(r.cfg.Borrows, r.rng.IntN(4) > 0)
		}
	}
	r.g = New(r.cfg, 0)
	r.reschedule()
	return r
}

func (r *lawRun) class() int { return r.rng.IntN(r.cfg.Classes) }

func (r *lawRun) cost() int64 { return 1 + r.rng.Int64N(1+r.rng.Int64N(12)) }

func (r *lawRun) tokens() []int64 { return byBucket(r.g, r.g.At(r.now).Tokens) }

func (r *lawRun) sizes() []int64 { return byBucket(r.g, r.g.At(r.now).Cap) }

// expect compares the buckets with the given micro-units, of which each keeps as many as fit.
func (r *lawRun) expect(what string, want []int64) {
	r.Helper()
	const rounding = 5
	got, sizes := r.tokens(), r.sizes()
	for b := range got {
		if off := got[b] - min(want[b], sizes[b]); off > rounding || off < -rounding {
			r.Errorf("%s: got %v, want %v within the sizes %v", what, got, want, sizes)
			return
		}
	}
}

// moved returns tokens after the same change to a class and to the budget.
func moved(tokens []int64, class int, micro int64) []int64 {
	tokens = slices.Clone(tokens)
	tokens[0] += micro
	tokens[1+class] += micro
	return tokens
}

// pass lets time pass, at most until the end of the current step.
func (r *lawRun) pass() {
	step := r.steps[slices.IndexFunc(r.steps, func(st Step) bool { return st.Until > r.now })]
	dt, want, sizes := min(r.rng.Int64N(sec>>r.rng.IntN(6)), step.Until-r.now), r.tokens(), r.sizes()
	for b := range want {
		want[b] = min(want[b]+int64(step.rateOf(b))*dt/sec, sizes[b])
	}
	r.now += dt
	r.expect("time passes", want)
}

func (r *lawRun) reschedule() {
	before, steps, until := r.tokens(), []Step{}, r.now
	for range 1 + r.rng.IntN(3) {
		rates := make([]int64, r.cfg.Classes)
		for k := range rates {
			rates[k] = []int64{0, 1, 3, 10, 20, 20}[r.rng.IntN(6)]
		}
		until += 1 + r.rng.Int64N(5*sec)
		st := stepOf(until, rates...)
		st.Total /= allocator.Rate(1 + r.rng.IntN(5)/3)
		steps = append(steps, st)
	}
	r.steps = Clean(r.now, steps, r.cfg.Classes)
	r.g.SetLeeway(r.rng.IntN(4) == 0, nil, 0)
	r.g.SetSchedule(r.now, r.steps)
	r.expect("a new schedule", before)
}

func (r *lawRun) succeed() {
	before, next := r.tokens(), New(r.cfg, r.now)
	next.Inherit(r.g.Retire(r.now), []int{0, 1, 2, 3}[:r.cfg.Classes], Clean(r.now, r.steps, r.cfg.Classes))
	if left := r.tokens(); slices.Max(left) > 0 {
		r.Errorf("the retired group has %v", left)
	}
	r.g = next
	r.expect("the successor", before)
}

func (r *lawRun) take() {
	class, cost, before, v := r.class(), r.cost(), r.tokens(), r.g.At(r.now)
	predicted, why := v.Check(class, cost, nil)
	r.seen[why.String()] = true
	if before[1+class] >= cost*Unit && (predicted == class) != (before[0] >= cost*Unit) {
		r.Errorf("class %d has the cost %d in %v, and gets %d, %v", class, cost, before, predicted, why)
	}
	from, got := class, cause.None
	switch stripe := r.g.Stripe(class); {
	case r.rng.IntN(3) == 0:
		from, got = r.g.TakeSlow(stripe, r.now, class, cost)
	case r.rng.IntN(2) == 0 && r.g.TryTake(stripe, r.now, class, cost):
	default:
		from, got = r.g.Take(stripe, r.now, class, cost)
		if got.Shortage() && why.Shortage() { // a cached refusal may name the other empty bucket
			got = why
		}
	}
	if from != predicted || got != why {
		r.Errorf("class %d, cost %d, tokens %v: got %d, %v, but Check gave %d, %v", class, cost, before, from, got, predicted, why)
	}
	if from < 0 {
		r.expect("a refusal", before)
		return
	}
	r.expect("an admission", moved(before, from, -cost*Unit))
	if from != class {
		r.seen["borrowed"] = true
		r.checkLoans(class, before)
	}
	if r.rng.IntN(5) == 0 {
		r.g.Refund(from, cost)
		r.expect("a refund", before)
	}
}

// checkLoans checks the classes that have lent tokens to the borrower. Each must be allowed to, and keep half of its
// burst. They lend one after the other, from the lowest, so the budget must still have the half of the highest.
func (r *lawRun) checkLoans(borrower int, before []int64) {
	r.Helper()
	v, highest := r.g.At(r.now), true
	for k := range r.cfg.Classes {
		if k == borrower || v.Tokens(k) == before[1+k] {
			continue
		}
		kept := max(int64(v.Rate(k))/2, r.cfg.Largest*Unit)
		if r.cfg.Lends == nil || !r.cfg.Lends[k] || !r.cfg.Borrows[borrower] || v.Tokens(k) < kept || highest && v.Tokens(Budget) < kept {
			r.Errorf("class %d has lent to class %d, and the tokens are %v", k, borrower, r.tokens())
		}
		highest = false
	}
}

// wait checks that a class has the tokens when its wait ends, and not much earlier.
func (r *lawRun) wait() {
	class, cost := r.class(), r.cost()
	has := func() bool { return min(r.tokens()[0], r.tokens()[1+class]) >= cost*Unit }
	wait := r.g.At(r.now).RetryAfter(class, cost)
	if (wait == 0) != has() {
		r.Errorf("got the wait %v for %d units of class %d from %v", wait, cost, class, r.tokens())
	}
	end := r.now + int64(wait)
	if wait == NoToken || wait < time.Millisecond || slices.ContainsFunc(r.steps, func(st Step) bool { return st.Until > r.now && st.Until <= end }) {
		return // a later step may drop tokens
	}
	r.now = end - int64(time.Millisecond)
	early := has()
	r.now, r.seen["waited"] = end, true
	if early || !has() {
		r.Errorf("%d units of class %d after %v: got %t, and %t just before", cost, class, wait, has(), early)
	}
}

func (r *lawRun) adjust() {
	class, units, before := r.class(), r.cost(), r.tokens()
	switch r.rng.IntN(4) {
	case 0:
		r.g.Forfeit(r.now, class, units)
	case 1:
		r.g.Adjust(r.now, class, class, units)
	default:
		units = -units
		r.g.Settle(r.now, class, class, units+3, 3)
	}
	r.expect(fmt.Sprint("a correction by ", units), moved(before, class, -units*Unit))
}

func (r *lawRun) withdraw() {
	class, most, floor := r.class(), r.cost()*Unit*2, r.rng.Int64N(2)*r.cost()*Unit
	before, v := r.tokens(), r.g.At(r.now)
	grantable, spendable := v.Grantable(class), v.Spendable(class)
	if grantable > max(spendable, 0) || spendable > before[0] || spendable < min(before[0], before[1+class]) {
		r.Errorf("class %d of %v can grant %d and spend %d", class, before, grantable, spendable)
	}
	taken := v.Withdraw(class, most, floor)
	after := r.tokens()
	if taken > min(most, grantable) || floor == 0 && taken != min(most, grantable) || taken > 0 && after[0] < floor {
		r.Errorf("class %d of %v gives %d of %d above %d, and can grant %d", class, before, taken, most, floor, grantable)
	}
	if before[0]-after[0] != taken || sumOf(before[1:])-sumOf(after[1:]) != taken {
		r.Errorf("withdrawing %d turns %v into %v", taken, before, after)
	}
	r.checkLoans(class, before)
}

func sumOf(values []int64) (sum int64) {
	for _, v := range values {
		sum += v
	}
	return sum
}

func (r *lawRun) deposit() {
	class, micro, before := r.class(), r.cost()*Unit, r.tokens()
	r.g.At(r.now).Deposit(class, micro)
	r.expect("a deposit", moved(before, class, micro))
}

func (r *lawRun) gather() {
	class, cost, before, v := r.class(), r.cost(), r.tokens(), r.g.At(r.now)
	v.Gather(class, cost)
	after := r.tokens()
	if after[0] != before[0] || sumOf(after) != sumOf(before) || after[1+class] < before[1+class] || after[1+class] > max(before[1+class], cost*Unit) {
		r.Errorf("gathering %d for class %d turns %v into %v", cost, class, before, after)
	}
	r.seen["gathered"] = r.seen["gathered"] || after[1+class] > before[1+class]
	r.checkLoans(class, before)
}

func (r *lawRun) transfer() {
	class, units, want, sizes := r.class(), r.cost(), r.tokens(), r.sizes()
	possible := min(want[0], want[1+class]) >= units*Unit
	if r.rng.IntN(2) == 0 {
		units = -units
		if possible {
			want = moved(want, class, units*Unit)
		}
	} else if possible = min(sizes[0], sizes[1+class]) >= units*Unit; possible {
		for _, b := range []int{0, 1 + class} {
			want[b] = max(want[b], min(want[b], 0)+units*Unit) // a debt is not cancelled
		}
	}
	if got := r.g.Transfer(r.now, class, units); got != possible {
		r.Errorf("a transfer of %d: got %t", units, got)
	}
	r.expect("a transfer", want)
}
