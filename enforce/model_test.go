package enforce_test

import (
	"math"
	"math/big"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
)

// model is a slow reference implementation that keeps tokens as exact rationals and advances time
// step by step. It makes no decisions. It checks the limiter's decisions and then applies them, so
// that a borderline case does not make the two diverge.
type model struct {
	burst     time.Duration
	revocable bool
	steps     []bucket.Step
	now       int64
	tokens    []*big.Rat // [0] the budget, [1+k] class k; in units
	// loss is the tolerance for rounding: the limiter may hold this many units fewer than the
	// model. It grows by under 2^-36 micro-units per nanosecond, and by one micro-unit per
	// decision.
	loss *big.Rat
}

func newModel(classes int, burst time.Duration, now int64) *model {
	m := &model{burst: burst, now: now, loss: new(big.Rat), tokens: make([]*big.Rat, 1+classes)}
	for b := range m.tokens {
		m.tokens[b] = new(big.Rat)
	}
	return m
}

func (m *model) rate(b int) allocator.Rate {
	for _, s := range m.steps {
		if m.now < s.Until {
			if b == 0 {
				return s.Total
			}
			return s.Classes[b-1]
		}
	}
	return 0
}

func (m *model) cap(b int) *big.Rat {
	r := m.rate(b)
	if r == 0 {
		return new(big.Rat)
	}
	c := big.NewRat(int64(r), 1e6)
	c.Mul(c, big.NewRat(int64(m.burst), 1e9))
	minimum := big.NewRat(1, 1)
	active := 0
	for k := range len(m.tokens) - 1 {
		if m.rate(1+k) > 0 {
			active++
		}
	}
	if m.revocable && (b > 0 || active >= 2) {
		minimum = big.NewRat(2, 1)
	}
	if c.Cmp(minimum) < 0 {
		return minimum
	}
	return c
}

// advance integrates the schedule up to now; it never goes back.
func (m *model) advance(now int64) {
	for m.now < now {
		until := now
		for _, s := range m.steps {
			if m.now < s.Until {
				until = min(until, s.Until)
				break
			}
		}
		dt := big.NewRat(until-m.now, 1e9)
		m.loss.Add(m.loss, new(big.Rat).Mul(dt, big.NewRat(1e9, 1<<36*1e6)))
		for b := range m.tokens {
			gain := new(big.Rat).Mul(dt, big.NewRat(int64(m.rate(b)), 1e6))
			m.tokens[b].Add(m.tokens[b], gain)
			m.clamp(b)
		}
		m.now = until
		for b := range m.tokens {
			m.clamp(b)
		}
	}
}

func (m *model) clamp(b int) {
	if c := m.cap(b); m.tokens[b].Cmp(c) > 0 {
		m.tokens[b] = c
	}
}

func (m *model) set(now int64, steps []bucket.Step) {
	m.advance(now)
	m.steps = steps
	for b := range m.tokens {
		m.clamp(b)
	}
}

func (m *model) add(b int, units int64) {
	m.tokens[b] = new(big.Rat).Add(m.tokens[b], big.NewRat(units, 1))
	m.clamp(b)
}

// holds reports whether bucket b certainly, and whether it possibly, has cost tokens above reserve.
// The two results differ only by rounding: for example, a full bucket may keep an extra fraction of
// a micro-unit.
func (m *model) holds(b int, cost int64, reserve *big.Rat) (surely, perhaps bool) {
	left := new(big.Rat).Sub(m.tokens[b], big.NewRat(cost, 1))
	left.Sub(left, reserve)
	return left.Cmp(m.loss) >= 0, left.Cmp(big.NewRat(-1, 1e6)) > 0
}

// backdate records that the last admission used a timestamp that was age nanoseconds old. A full
// bucket that is charged in the past refills in the meantime, with tokens that would otherwise have
// overflowed. The model cannot tell exactly how many, so it adds the maximum to its tokens and to
// its tolerance.
func (m *model) backdate(age int64, from int) {
	for _, b := range []int{0, 1 + from} {
		earned := new(big.Rat).Mul(big.NewRat(age, 1e9), big.NewRat(int64(m.rate(b)), 1e6))
		m.tokens[b] = new(big.Rat).Add(m.tokens[b], earned)
		m.clamp(b)
		m.loss.Add(m.loss, earned)
	}
}

func (m *model) half(b int) *big.Rat { return new(big.Rat).Mul(m.cap(b), big.NewRat(1, 2)) }

// drawSteps draws a schedule of falling totals, split over the classes.
func drawSteps(t *rapid.T, now int64, classes int) []bucket.Step {
	total := allocator.Rate(rapid.SampledFrom([]int64{0, 1, 300_000, 7_000_000, 1e9, 2e10, 3e15}).Draw(t, "total"))
	var steps []bucket.Step
	until := now
	for n := rapid.IntRange(1, 3).Draw(t, "steps"); n > 0; n-- {
		until += rapid.Int64Range(1, 5e9).Draw(t, "length")
		if n == 1 {
			until = math.MaxInt64
		}
		st := bucket.Step{Until: until, Total: total, Classes: make([]allocator.Rate, classes)}
		left := total
		for k := range st.Classes {
			r := allocator.Rate(rapid.Int64Range(0, int64(left)).Draw(t, "class rate"))
			if k == classes-1 {
				r = left
			}
			st.Classes[k], left = r, left-r
		}
		steps = append(steps, st)
		total = allocator.Rate(rapid.Int64Range(0, int64(total)).Draw(t, "lower"))
	}
	return steps
}

func TestLimiterNeverAdmitsMoreThanTheModelAndRoundsByLittle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const classes = 3
		now := rapid.Int64Range(0, 1e18).Draw(t, "boot")
		burst := time.Duration(rapid.SampledFrom([]int64{1e8, 1e9, 1e10}).Draw(t, "burst"))
		m := newModel(classes, burst, now)
		m.revocable = rapid.Bool().Draw(t, "revocable")
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: classes, Burst: burst, Revocable: m.revocable}, now)
		type paid struct {
			v    enforce.Verdict
			cost int64
		}
		var admitted []paid
		idle := []int64{0, 1, 1e3, 1e6, 1e8, 1e9, 1e13}
		t.Repeat(map[string]func(*rapid.T){
			"wait": func(t *rapid.T) {
				now += rapid.Int64Range(0, rapid.SampledFrom(idle).Draw(t, "scale")).Draw(t, "dt")
			},
			"set": func(t *rapid.T) {
				steps := drawSteps(t, now, classes)
				l.Schedule().Set(now, steps)
				m.set(now, steps)
			},
			"decide": func(t *rapid.T) {
				class := rapid.IntRange(0, classes-1).Draw(t, "class")
				cost := rapid.SampledFrom([]int64{1, 1, 1, 2, 9, 1000, 1e6}).Draw(t, "cost")
				v := l.Decide(now, class, cost)
				m.check(t, now, class, cost, v, true)
				if v.OK {
					admitted = append(admitted, paid{v, cost})
				}
			},
			"decide with an old reading": func(t *rapid.T) {
				class := rapid.IntRange(0, classes-1).Draw(t, "class")
				age := rapid.Int64Range(0, 1e10).Draw(t, "age")
				l.Schedule().Share(now, nil) // simulates another caller with a newer timestamp
				v := l.Decide(now-age, class, 1)
				m.check(t, now, class, 1, v, false)
				if v.OK {
					m.backdate(age, int(v.From))
				}
			},
			"refund": func(t *rapid.T) {
				if len(admitted) == 0 {
					return
				}
				p := admitted[len(admitted)-1]
				admitted = admitted[:len(admitted)-1]
				// The model clamps its tokens at the time of the refund, so advance its clock
				// first.
				m.advance(now)
				refund(l, enforce.Request{Class: int(p.v.From), Cost: p.cost}, p.v)
				m.add(0, p.cost)
				m.add(1+int(p.v.From), p.cost)
			},
		})
	})
}

// check verifies one verdict against the model, and then applies it to the model.
func (m *model) check(t *rapid.T, now int64, class int, cost int64, v enforce.Verdict, exact bool) {
	m.advance(now)
	m.loss.Add(m.loss, big.NewRat(2, 1e6))
	none := new(big.Rat)
	if v.Reason == enforce.Admitted {
		from := int(v.From)
		reserve := none
		if from != class {
			if surely, _ := m.holds(1+class, cost, none); surely && exact {
				t.Fatalf("class %d borrowed while it held %v", class, m.tokens[1+class])
			}
			reserve = m.half(1 + from)
		}
		if _, ok := m.holds(1+from, cost, reserve); !ok {
			t.Fatalf("class %d paid %d of %v (reserve %v)", from, cost, m.tokens[1+from], reserve)
		}
		if _, ok := m.holds(0, cost, reserve); !ok {
			t.Fatalf("budget paid %d of %v (reserve %v)", cost, m.tokens[0], reserve)
		}
		m.add(1+from, -cost)
		m.add(0, -cost)
		return
	}
	own, _ := m.holds(1+class, cost, none)
	all, _ := m.holds(0, cost, none)
	if exact && own && all {
		t.Fatalf("class %d refused %d (%v): class holds %v, budget %v, loss %v",
			class, cost, v.Reason, m.tokens[1+class], m.tokens[0], m.loss)
	}
}
