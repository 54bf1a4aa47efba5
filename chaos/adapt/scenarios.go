package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// usual returns the standard scenario: a limit of 1,000/s in front of an origin that can serve
// 1,200/s. Clients send 1.5 times the limit. The function change edits the scenario, and defines
// how the origin behaves during an incident of 80 s.
func usual(name string, change func(*Scenario, *Origin)) Scenario {
	healthy := Origin{Workers: 120, Service: 0.1, Network: 0.02, Spread: logNormal(0.5)}
	s := Scenario{Name: name, Before: healthy, During: healthy, Event: 10, Settle: 20, Recovery: 90, End: 115, Limit: 1000, Demand: 1.5}
	change(&s, &s.During)
	return s
}

// steady returns a scenario whose origin never changes, measured from the start.
func steady(name string, limit, length float64, o Origin) Scenario {
	return Scenario{Name: name, Before: o, During: o, Recovery: length, End: length, Limit: limit, Demand: 1.5}
}

func throttle(o *Origin) {
	o.Accepts = 400
	o.Depth = 1
	o.RetryAfter = true
}

// model returns a scenario with a language model provider whose token limit is 70 % of the
// configured limit.
func model(name string, calls float64, headers bool) Scenario {
	const cost = 2000
	o := Origin{Service: 8, Network: 0.1, Spread: logNormal(1), Accepts: 0.7 * calls * cost, Depth: 60, Headers: headers, RetryAfter: true}
	return Scenario{Name: name, Before: o, During: o, Settle: 300, Recovery: 1500, End: 1500, Limit: calls * cost, Demand: 1.5, Cost: cost}
}

// Compared returns the scenarios in which the rules are compared.
func Compared() []Scenario {
	return []Scenario{
		usual("throttles at 40 %", func(_ *Scenario, o *Origin) { throttle(o) }),
		usual("throttles at 40 %, with headers", func(_ *Scenario, o *Origin) { throttle(o); o.Headers = true }),
		usual("loses two thirds of its workers", func(_ *Scenario, o *Origin) { o.Workers /= 3 }),
		usual("three times slower", func(_ *Scenario, o *Origin) { o.Service *= 3 }),
		usual("300 ms farther, no queue", func(s *Scenario, o *Origin) { o.Network += 0.3; s.Settle = 0 }),
		usual("healthy", func(s *Scenario, _ *Origin) { s.Settle = 0 }),
	}
}

// Throttling returns scenarios, in addition to [Compared], in which the origin refuses requests
// beyond its capacity.
func Throttling() []Scenario {
	return []Scenario{
		usual("throttles at 10 %", func(_ *Scenario, o *Origin) { throttle(o); o.Accepts = 100 }),
		usual("throttles at 80/s, traffic is uneven", func(s *Scenario, o *Origin) {
			throttle(o)
			s.Limit = 200
			s.Demand = 0.45
			o.Accepts = 80
		}),
		usual("a shallow bucket", func(_ *Scenario, o *Origin) { throttle(o); o.Depth = 0.1 }),
		usual("a window of a second", func(_ *Scenario, o *Origin) { throttle(o); o.Fixed = true }),
		usual("a short queue, then 503", func(_ *Scenario, o *Origin) { o.Workers, o.Backlog = 40, 10 }),
		usual("throttles ten tenants alike", func(s *Scenario, o *Origin) { throttle(o); s.Tenants = 10 }),
		usual("throttles a heavy tenant and a light one alike", func(s *Scenario, o *Origin) { throttle(o); s.Tenants, s.Heavy = 2, 0.9 }),
		usual("a window of a second for 100 tenants together", func(s *Scenario, o *Origin) {
			throttle(o)
			o.Fixed = true
			s.Tenants = 100
		}),
		usual("throttles, rows mostly lost", func(s *Scenario, o *Origin) { throttle(o); s.RowLoss = 0.6 }),
		usual("throttles, nodes restart", func(s *Scenario, o *Origin) { throttle(o); s.RestartEvery = 7 }),
		usual("throttles, in a partition", func(s *Scenario, o *Origin) { throttle(o); s.Split = true }),
		usual("throttles, three nodes see no answers", func(s *Scenario, o *Origin) { throttle(o); s.Blind = 3 }),
		usual("throttles, the machine stalls", func(s *Scenario, o *Origin) { throttle(o); s.StallEvery, s.Stall = 11, 0.4 }),
		usual("throttles at 8/s, after a quiet time", func(s *Scenario, o *Origin) {
			s.Limit = 20
			s.Idle = 17
			o.Accepts = 8
			o.Depth = 0.4
			s.Recovery = 190
			s.End = 230
		}),
		usual("throttles, a fifth of the limit is asked for", func(s *Scenario, o *Origin) {
			throttle(o)
			o.Accepts = 100
			s.Demand = 0.2
		}),
		usual("refuses everything for a while", func(s *Scenario, o *Origin) { throttle(o); o.Accepts, o.RetryAfter = 1, false }),
		model("a model at 600 calls a minute", 10, false),
	}
}

// Stating returns scenarios, in addition to [Compared], in which the origin states its limit in
// rate limit headers.
func Stating() []Scenario {
	stating := func(name string, change func(*Scenario, *Origin)) Scenario {
		return usual(name, func(s *Scenario, o *Origin) { throttle(o); o.Headers = true; change(s, o) })
	}
	return []Scenario{
		stating("states a bucket of ten seconds", func(_ *Scenario, o *Origin) { o.Depth = 10 }),
		stating("states a window of a second", func(_ *Scenario, o *Origin) { o.Fixed = true }),
		stating("states a window of ten seconds", func(_ *Scenario, o *Origin) { o.Fixed, o.Depth = true, 10 }),
		stating("states a bucket that others use too", func(_ *Scenario, o *Origin) { o.Accepts, o.Others = 800, 0.5 }),
		stating("states a bucket, the machine stalls", func(s *Scenario, _ *Origin) { s.StallEvery, s.Stall = 11, 0.4 }),
		stating("states one bucket to ten tenants", func(s *Scenario, o *Origin) {
			o.Depth = 10
			s.Tenants = 10
		}),
		stating("states one window to ten tenants", func(s *Scenario, o *Origin) {
			o.Fixed = true
			o.Depth = 10
			s.Tenants = 10
		}),
		model("a model with headers at 600 calls a minute", 10, true),
		model("a model with headers at 60 calls a minute", 1, true),
	}
}

// Windows returns scenarios in which the origin has a cap for each fixed window, and reveals it only
// by refusals with Retry-After.
func Windows() []Scenario {
	window := func(calls, length, excess float64) Scenario {
		o := Origin{Service: 0.05, Network: 0.02, Accepts: calls / length, Depth: length, Fixed: true, RetryAfter: true}
		name := fmt.Sprintf("a cap of %g in %g s, limit x%g", calls, length, excess)
		return steady(name, excess*o.Accepts, max(120, 6*length), o)
	}
	variant := func(name string, change func(*Scenario, *Origin)) Scenario {
		s := window(100, 10, 2)
		s.Name += ", " + name
		change(&s, &s.During)
		return s
	}
	return []Scenario{
		window(100, 10, 2), window(100, 10, 1.1), window(100, 10, 10), window(20, 10, 2), window(2000, 10, 2),
		window(100, 2, 2), window(100, 3, 2), window(100, 5, 2), window(60, 60, 2), window(600, 60, 5), window(1500, 300, 2),
		variant("a date", func(_ *Scenario, o *Origin) { o.Round = func(exact float64) float64 { return exact } }),
		variant("rounded down", func(_ *Scenario, o *Origin) { o.Round = math.Floor }),
		variant("ten tenants", func(s *Scenario, _ *Origin) { s.Tenants = 10 }),
		variant("slow responses", func(_ *Scenario, o *Origin) { o.Service = 1 }),
	}
}

// Queueing returns scenarios, in addition to [Compared], in which the origin queues requests beyond
// its capacity.
func Queueing() []Scenario {
	small := func(s *Scenario, workers int, service float64, spread func(*rand.Rand) float64) {
		s.Before = Origin{Workers: workers, Service: service, Network: 0.001, Spread: spread}
		s.During, s.Limit = s.Before, float64(workers)/service/1.2
	}
	return []Scenario{
		usual("loses workers, exponential times", func(s *Scenario, o *Origin) { small(s, 120, 0.1, nil); o.Workers = 40 }),
		usual("slower, exponential times", func(s *Scenario, o *Origin) { small(s, 120, 0.1, nil); o.Service *= 3 }),
		usual("four of twelve workers are left", func(s *Scenario, o *Origin) { small(s, 12, 0.05, logNormal(0.1)); o.Workers = 4 }),
		usual("twelve workers, slower", func(s *Scenario, o *Origin) { small(s, 12, 0.05, logNormal(0.1)); o.Service *= 3 }),
		usual("a tenth too few workers", func(_ *Scenario, o *Origin) { o.Workers = 90 }),
		usual("a queue of a second, then 503", func(_ *Scenario, o *Origin) { o.Workers, o.Backlog = 40, 400 }),
		usual("overloaded from the start", func(s *Scenario, o *Origin) {
			o.Workers = 40
			s.Event = 0
		}),
		usual("overloaded for ten minutes", func(s *Scenario, o *Origin) {
			small(s, 36, 0.1, logNormal(0.5))
			o.Workers = 12
			s.Settle = 480
			s.Recovery = 610
			s.End = 635
		}),
		usual("loses workers, with load reports", func(s *Scenario, o *Origin) {
			o.Workers = 40
			o.Reports = true
			s.Before.Reports = true
		}),
		usual("loses workers, the machine stalls", func(s *Scenario, o *Origin) {
			o.Workers = 40
			s.StallEvery = 11
			s.Stall = 0.3
		}),
		usual("loses workers, nodes restart", func(s *Scenario, o *Origin) {
			o.Workers = 40
			s.RestartEvery = 7
		}),
	}
}

// Healthy returns scenarios in which the origin can serve the entire limit, although its latencies
// or errors may resemble overload.
func Healthy() []Scenario {
	// Multiplies the service time of 50 ms by 1 to 1200, for at most 60 s.
	wide := func(r *rand.Rand) float64 { return math.Pow(1200, r.Float64()) }
	pareto := func(r *rand.Rand) float64 { return math.Pow(1-r.Float64(), -1/1.1) }
	stalling := steady("under a millisecond, the machine stalls", 500, 120, Origin{Workers: 8, Service: 0.0003, Spread: logNormal(1.5)})
	stalling.StallEvery, stalling.Stall = 7, 2
	shift := func(name string, change func(*Scenario, *Origin)) Scenario {
		return usual(name, func(s *Scenario, o *Origin) {
			s.Before.Workers = 0
			o.Workers = 0
			s.Limit = 200
			s.Settle = 0
			s.Recovery = 190
			s.End = 190
			change(s, o)
		})
	}
	return []Scenario{
		steady("from 50 ms to 60 s", 100, 300, Origin{Service: 0.05, Spread: wide}),
		steady("from 50 ms to 60 s, at 60 calls a minute", 1, 3600, Origin{Service: 0.05, Spread: wide}),
		steady("about 60 s", 50, 600, Origin{Service: 60, Spread: logNormal(0.3)}),
		steady("about 10 s, at 60 calls a minute", 1, 3600, Origin{Service: 10, Spread: logNormal(1)}),
		steady("a heavy tail", 200, 120, Origin{Service: 0.05, Spread: pareto}),
		steady("nine tenths busy", 360, 120, Origin{Workers: 40, Service: 0.1}),
		steady("headers with room", 200, 120, Origin{Service: 0.1, Accepts: 210, Depth: 60, Headers: true}),
		steady("a window with room", 200, 120, Origin{Service: 0.1, Accepts: 220, Depth: 10, Fixed: true, Headers: true}),
		stalling,
		shift("a third of the requests become slow by nature", func(_ *Scenario, o *Origin) {
			o.Spread = func(r *rand.Rand) float64 { return logNormal(0.5)(r) * [...]float64{1, 1, 200}[r.IntN(3)] }
		}),
		shift("all requests become slow by nature", func(_ *Scenario, o *Origin) { o.Service = 2 }),
		shift("one tenant of five is refused", func(s *Scenario, o *Origin) {
			s.Tenants = 5
			o.Refuses = func(tenant int, _ *rand.Rand) bool { return tenant == 0 }
		}),
		shift("one request in 300 is refused at any rate", func(_ *Scenario, o *Origin) {
			o.Refuses = func(_ int, r *rand.Rand) bool { return r.IntN(300) == 0 }
		}),
		shift("one request in 20 is refused at any rate", func(_ *Scenario, o *Origin) {
			o.Refuses = func(_ int, r *rand.Rand) bool { return r.IntN(20) == 0 }
		}),
	}
}

// PerCaller returns healthy origins that have a quota for each tenant.
func PerCaller() []Scenario {
	each := func(name string, tenants int, heavy float64, o Origin) Scenario {
		o.Service = 0.05
		o.Network = 0.01
		o.PerTenant = true
		o.RetryAfter = true
		s := steady(name, 100, 90, o)
		s.Tenants, s.Heavy = tenants, heavy
		return s
	}
	tokens := each("a bucket of tokens for each of three models", 3, 0.7, Origin{Service: 2, Accepts: 40_000, Depth: 60, Headers: true})
	tokens.Cost = 1000
	tokens.Limit = 100_000
	tokens.Recovery = 150
	tokens.End = 150
	return []Scenario{
		each("a window for each of 200 users", 200, 0, Origin{Accepts: 1, Depth: 60, Fixed: true, Headers: true}),
		each("a window of a second for each of 20 users", 20, 0, Origin{Accepts: 10, Depth: 1, Fixed: true, Headers: true}),
		each("a window for each user, and one is heavy", 20, 0.9, Origin{Accepts: 2, Depth: 60, Fixed: true, Headers: true}),
		each("a bucket for each user, and one is heavy", 20, 0.8, Origin{Accepts: 5, Depth: 10, Headers: true}),
		each("a heavy user is told to retry much later", 2, 0.9, Origin{Accepts: 8, Depth: 30, Fixed: true}),
		tokens,
	}
}

// All returns every scenario.
func All() []Scenario {
	return slices.Concat(Compared(), Throttling(), Stating(), Windows(), Queueing(), Healthy(), PerCaller())
}
