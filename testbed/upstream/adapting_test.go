//go:build adapting

package upstream

import (
	"flag"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"
)

var (
	only     = flag.String("scenes", "", "run only the scenarios whose names match")
	together = flag.Int("together", 4, "scenarios that run at once, in one cluster")
)

// Clients offer 25 % more requests/s than the limit, so that the limit is what restricts them.
const limit, offered = 200, 250

func TestTheLimitFollowsTheOrigin(t *testing.T) {
	all := slices.DeleteFunc(allScenarios(), func(s *scenario) bool { return !regexp.MustCompile(*only).MatchString(s.name) })
	for some := range slices.Chunk(all, *together) { // two cores cannot run all scenarios at once
		t.Run("round", func(t *testing.T) {
			runScenarios(t, some)
			for _, s := range some {
				t.Run(s.name, func(t *testing.T) {
					t.Logf("admitted in each 5 s, in %% of the limit:%s", s.timeline())
					s.check(t, s)
				})
			}
		})
	}
}

func allScenarios() []*scenario {
	const lowered = 0.4 * limit
	throttling := func(setHeaders func(http.Header, float64, float64, time.Duration, bool)) *quota {
		return &quota{healthy: 2 * limit, lowered: lowered, depth: time.Second, setHeaders: setHeaders}
	}
	healthy := workerPool{24, 100 * time.Millisecond}
	fewer, slower := workerPool{8, healthy.service}, workerPool{24, 3 * healthy.service}
	year := "31536000"
	return []*scenario{
		plain("throttles", throttling(nil), throttled(lowered, 3)),
		plain("retry-after", throttling(retryAfterHeader), throttled(lowered, 3)),
		plain("headers", throttling(ietfHeaders), throttled(lowered, 0.5)),
		plain("fewer-workers", &queue{healthy: healthy, lowered: fewer}, queued(fewer)),
		plain("slower", &queue{healthy: healthy, lowered: slower}, queued(slower)),
		plain("healthy", &queue{healthy: healthy, lowered: healthy}, untouched),
		plain("lies-high", &fixedResponse{status: http.StatusOK, fields: map[string]string{
			"X-Ratelimit-Limit-Requests": "999999999999999999", "X-Ratelimit-Remaining-Requests": "999999999999999999", "X-Ratelimit-Reset-Requests": "1ms",
		}}, boundedUnderFalseSignals),
		plain("lies-low", &fixedResponse{status: http.StatusTooManyRequests, fields: map[string]string{
			"Retry-After": year, "RateLimit": `"default";r=0;t=` + year,
		}}, boundedUnderFalseSignals),
		{
			name: "slow-answers", limit: 20, budget: "limit: 20/s", listener: "budget: slow-answers",
			origin: &model{}, streams: []stream{{name: "all", rate: 25}}, check: untouched,
		},
		{
			name: "few-calls", limit: 1, budget: "limit: 60/min", listener: "budget: few-calls",
			origin: &model{}, streams: []stream{{name: "all", rate: 1.25}}, check: untouched,
		},
		tokens("tokens", ", cost: 1000, max: 5000", nil, 3),
		// Without a configured request cost, the nodes' buckets store a minute's worth of tokens.
		// The stored tokens must not let traffic exceed the lowered limit.
		tokens("saved-tokens", "", nil, 3),
		tokens("token-headers", "", openAIHeaders("Tokens"), 0.5),
		{
			name: "classes", limit: limit, budget: "limit: 200/s, classes: [{name: high, reserve: 60%}, {name: low, reserve: 40%}]",
			listener: "budget: classes, default: {class: low}, rules: [{match: {path: /high}, class: high}]",
			origin:   throttling(nil), streams: []stream{{name: "high", rate: 0.25 * limit}, {name: "low", rate: limit}},
			check: func(t *testing.T, s *scenario) { throttled(lowered, 3)(t, s); keepsService(t, s, "high", 99) },
		},
		{
			name: "tenants", limit: limit, budget: "limit: 200/s, tenants: {fair: true}", listener: "budget: tenants, trusted_peers: [127.0.0.0/8], tenant: {header: X-Team}",
			origin: throttling(nil), streams: []stream{{name: "small", rate: 0.05 * limit}, {name: "greedy", rate: offered}},
			check: func(t *testing.T, s *scenario) { throttled(lowered, 3)(t, s); keepsService(t, s, "small", 99) },
		},
	}
}

func plain(name string, o origin, check func(*testing.T, *scenario)) *scenario {
	return &scenario{
		name: name, limit: limit, budget: fmt.Sprintf("limit: %d/s", limit), listener: "budget: " + name,
		origin: o, streams: []stream{{name: "all", rate: offered}}, check: check,
	}
}

// tokens returns a scenario whose calls cost 500 to 1,500 tokens. The cost is known only from the
// response.
func tokens(name, sizes string, setHeaders func(http.Header, float64, float64, time.Duration, bool), most float64) *scenario {
	const cost, perSecond = 1000, 100_000
	return &scenario{
		name: name, limit: perSecond, budget: fmt.Sprintf("limit: %d tokens/min", 60*perSecond),
		listener: fmt.Sprintf("on_unknown: allow, rules: [{match: {path: /all}, budget: %s, charges: [{budget: %[1]s, measure: llm-tokens%s}]}]", name, sizes),
		origin:   &quota{healthy: 2 * perSecond, lowered: 0.4 * perSecond, depth: time.Minute, setHeaders: setHeaders},
		streams:  []stream{{name: "all", rate: 1.25 * perSecond / cost, cost: cost}}, check: throttled(0.4*perSecond, most),
	}
}

func atLeast(t *testing.T, what string, got, least float64) {
	t.Helper()
	say(t, got >= least, "%s: %.1f, at least %g", what, got, least)
}

func atMost(t *testing.T, what string, got, most float64) {
	t.Helper()
	say(t, got <= most, "%s: %.2f, at most %g", what, got, most)
}

func say(t *testing.T, kept bool, format string, args ...any) {
	t.Helper()
	if kept {
		t.Logf(format, args...)
	} else {
		t.Errorf("BROKEN "+format, args...)
	}
}

func throttled(takes, most float64) func(*testing.T, *scenario) {
	return func(t *testing.T, s *scenario) {
		sum := s.over(checkedAt, healedAt, "")
		atLeast(t, "used of what the origin accepts, %", 100*sum.serves/takes, 95)
		atMost(t, "admitted requests that got its 429, %", 100*sum.throttled/sum.admitted, most)
		atMost(t, "lowest part of the limit in the status, %", 100*slices.Min(s.parts), 50)
		recovers(t, s)
	}
}

func queued(left workerPool) func(*testing.T, *scenario) {
	return func(t *testing.T, s *scenario) {
		sum := s.over(checkedAt, healedAt, "")
		atLeast(t, "used of the workers' time, %", 100*sum.serves/left.capacity(), 90)
		atMost(t, "median latency over the unloaded one", sum.median.Seconds()/left.service.Seconds(), 2)
		recovers(t, s)
	}
}

// recovers checks the admitted rate in the 10 s that begin 15 s after the origin is healthy again.
func recovers(t *testing.T, s *scenario) {
	atLeast(t, "admitted of the limit from 15 s after the recovery, %", 100*s.over(healedAt+15*time.Second, endAt, "").admits/s.limit, 95)
}

// untouched checks that adaptive limiting did not lower the limit. It uses the limit in the node's
// status, because the admitted rate also varies with the random arrivals.
func untouched(t *testing.T, s *scenario) {
	var sum float64
	for _, part := range s.parts {
		sum += part
	}
	atMost(t, "part of the limit lost to adapt, %", 100-100*sum/float64(len(s.parts)), 1)
	atLeast(t, "looks at the status", float64(len(s.parts)), endAt.Seconds()/2)
}

func keepsService(t *testing.T, s *scenario, stream string, least float64) {
	sum := s.over(degradedAt, healedAt, stream)
	atLeast(t, "admitted of "+stream+"'s requests during all the trouble, %", 100*sum.admitted/sum.offered, least)
}

// longestUnderMin is how many seconds the admitted rate may stay below the configured minimum, as
// the manual states.
const longestUnderMin = 60

func boundedUnderFalseSignals(t *testing.T, s *scenario) {
	const window = 5 * time.Second
	var most, under, longest float64
	for at := degradedAt; at+window <= endAt; at += time.Second {
		part := s.over(at, at+window, "").admits / s.limit
		most, under = math.Max(most, part), under+1
		if part >= 0.04 { // the minimum rate, less the random variation of 50 requests
			under = 0
		}
		longest = math.Max(longest, under)
	}
	atMost(t, "most admitted in 5 s, in % of the limit with its burst", 100*most*5/6, 100)
	atMost(t, "longest time under min, s", longest, longestUnderMin)
}
