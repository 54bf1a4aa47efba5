package library

import (
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/testbed/peers/measure"
	"github.com/subak-io/subak/testbed/peers/stress"
)

const xtimeName = "x/time/rate"

// Cases returns the benchmark cases for the Go library.
func (s Scale) Cases() []measure.Case {
	all := []measure.Case{s.decision(), s.coarse(), s.cores(), s.refusals(), s.parallelRefusals(), s.allocations()}
	return append(all, s.tenants()...)
}

// atMost expects that the time per decision of the limiter at index side is at most goal times
// that of the limiter at index other.
func atMost(id, what string, side, other int, goal float64) measure.Expectation {
	return measure.Expectation{ID: id, What: what, Metric: measure.Nanos, Side: side, Other: other, Goal: goal}
}

// reportOnly reports the ratio of the times per decision of two sides, without a bound.
func reportOnly(id, what string, side, other int) measure.Expectation {
	c := atMost(id, what, side, other, 0)
	c.Sense = measure.NoBound
	return c
}

var nanos = []measure.Metric{measure.Nanos}

// decision measures one decision on one goroutine.
func (s Scale) decision() measure.Case {
	ours := newSubject(precise(), high, enforce.LimiterConfig{})
	return measure.Case{
		ID: "library/decision", What: "one decision, one goroutine, everything admitted", Show: nanos, Batches: s.Batches,
		Sides: []measure.Side{
			s.side("limit.Class.Allow", admits, ours.allow),
			s.side(xtimeName, admits, xtime(high, high)),
			s.side("Limiter.Decide", admits, ours.decide),
			s.side("uber-go/ratelimit", admits, pacer(high)),
			s.side("Limiter.DecideRequest", admits, ours.request),
			s.side("throttled", admits, gcra(high, high)),
		},
		Expectations: []measure.Expectation{
			atMost("library/decision", "class and budget charged, demand counted, beside x/time/rate's Allow", 0, 1, 0.45),
			atMost("library/decision-raw", "the same, clock and limiter asked directly", 2, 1, 0.45),
			reportOnly("library/decision-request", "the same in the form that frontends use", 4, 1),
			reportOnly("library/decision-uber", "beside uber-go/ratelimit's Take, which never refuses", 0, 3),
			reportOnly("library/decision-throttled", "beside throttled's RateLimit, one key in memory", 0, 5),
		},
	}
}

// closeCallFactor multiplies the number of batches in cases whose two figures are almost equal.
const closeCallFactor = 4

// tie is the goal for the ratio of two figures that should be equal.
const tie = 1.1

// refusals compares decisions that refuse with those that admit.
func (s Scale) refusals() measure.Case {
	open := newSubject(precise(), high, enforce.LimiterConfig{})
	shut := newSubject(precise(), low, enforce.LimiterConfig{})
	return measure.Case{
		ID: "library/refusal", What: "one decision, one goroutine, everything refused", Show: nanos, Batches: closeCallFactor * s.Batches,
		Sides: []measure.Side{
			s.side("ours, refused", refuses, shut.allow),
			s.side("ours, admitted", admits, open.allow),
			s.side(xtimeName+", refused", refuses, xtime(low, 1)),
		},
		Expectations: []measure.Expectation{
			atMost("library/refusal", "a refusal beside an admission", 0, 1, tie),
			reportOnly("library/refusal-xtime", "a refusal beside one of x/time/rate", 0, 2),
		},
	}
}

// parallelRefusals compares refusals with admissions while all cores make decisions.
func (s Scale) parallelRefusals() measure.Case {
	open := newSubject(precise(), high, enforce.LimiterConfig{})
	shut := newSubject(precise(), low, enforce.LimiterConfig{})
	return measure.Case{
		ID: "library/cores-refusal", What: "one decision, all cores on one hot class, everything refused", Show: nanos, Batches: closeCallFactor * s.Batches,
		Sides: []measure.Side{
			s.parallelSide("ours, refused", refuses, shut.allow),
			s.parallelSide("ours, admitted", admits, open.allow),
		},
		Expectations: []measure.Expectation{
			atMost("library/cores-refusal", "a refusal beside an admission, on all cores", 0, 1, tie),
		},
	}
}

// coarseClock returns the limiter configuration of a node that has coarse_clock enabled.
func coarseClock() enforce.LimiterConfig { return enforce.LimiterConfig{CoarseClock: true} }

// coarse measures one decision with the optional coarse clock.
func (s Scale) coarse() measure.Case {
	ours := newSubject(precise(), high, coarseClock())
	return measure.Case{
		ID: "library/coarse", What: "one decision by the coarse clock, one goroutine, everything admitted", Show: nanos, Batches: s.Batches,
		Sides: []measure.Side{
			s.side("limit.Class.Allow", admits, ours.allow),
			s.side(xtimeName, admits, xtime(high, high)),
			s.side("Limiter.Decide", admits, ours.decide),
		},
		Expectations: []measure.Expectation{
			atMost("library/coarse", "the same by the coarse clock, beside x/time/rate's Allow", 0, 1, 0.20),
			atMost("library/coarse-raw", "clock and limiter asked directly", 2, 1, 0.20),
		},
	}
}

// cores measures decisions while all cores contend for the same class of the same budget.
func (s Scale) cores() measure.Case {
	ours := newSubject(precise(), high, enforce.LimiterConfig{})
	quick := newSubject(precise(), high, coarseClock())
	return measure.Case{
		ID: "library/cores", What: "one decision, all cores on one hot class; wall time for each decision made by any of them", Show: nanos, Batches: s.Batches,
		Sides: []measure.Side{
			s.parallelSide("limit.Class.Allow", admits, ours.allow),
			s.parallelSide(xtimeName, admits, xtime(high, high)),
			s.parallelSide("coarse clock", admits, quick.allow),
			s.parallelSide("Limiter.Decide", admits, ours.decide),
		},
		Expectations: []measure.Expectation{
			atMost("library/cores", "all cores on one hot bucket, beside x/time/rate's Allow", 0, 1, 0.20),
			atMost("library/cores-coarse", "the same by the coarse clock", 2, 1, 0.20),
			reportOnly("library/cores-raw", "the same, clock and limiter asked directly", 3, 1),
		},
	}
}

// allocations counts the allocations of every kind of decision.
func (s Scale) allocations() measure.Case {
	open := newSubject(precise(), high, enforce.LimiterConfig{})
	quick := newSubject(precise(), high, coarseClock())
	shut := newSubject(precise(), low, enforce.LimiterConfig{})
	keys := sync.OnceValue(func() *tenants { return newTenants(precise()) })
	c := measure.Case{ID: "library/allocs", What: "allocations of one decision", Show: []measure.Metric{measure.Value}, Once: true}
	for _, k := range []struct {
		name, what string
		l          loop
	}{
		{"admitted", "an admission", open.allow},
		{"refused", "a refusal", shut.allow},
		{"raw", "clock and limiter asked directly", open.decide},
		{"coarse", "an admission by the coarse clock", quick.allow},
		{"tenant", "an admission of a tenant by its name", func(n int) int { return keys().byName(n) }},
		{"handle", "an admission of a tenant through a held handle", func(n int) int { return keys().byHandle(n) }},
	} {
		c.Expectations = append(c.Expectations, measure.Expectation{
			ID: "library/allocs-" + k.name, What: "allocations of " + k.what, Metric: measure.Value,
			Relation: measure.Alone, Side: len(c.Sides), Goal: 0, Unit: "allocs",
		})
		c.Sides = append(c.Sides, allocs(k.name, k.l))
	}
	return c
}

// precise returns the clock that a node uses by default.
func precise() func() int64 { return clock.NewBoot().Relaxed }

// Stress returns one all-core stress test of length span for each of the two clocks.
func Stress(span time.Duration) []measure.Case {
	return []measure.Case{
		stress.Case("stress/precise", "by the precise clock", precise(), false, span),
		stress.Case("stress/coarse", "with node.coarse_clock", precise(), true, span),
	}
}
