package demo

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// The provider's limits for the key.
const (
	RequestsPerMinute = 60
	TokensPerMinute   = 100_000
)

// Regions is the number of nodes.
const Regions = 3

// GreedyTeam is the name of the team that sends calls continuously.
const GreedyTeam = "batch"

var smallTeams = [Regions]string{"search", "support", "docs"}

// PerToken is the time that the mock model takes to produce one output token.
const PerToken = 2 * time.Millisecond

// WorkloadPolicy returns the budgets and listeners sections of the configuration that a [Workload]
// runs against. It sets an explicit cost, because simulated calls have no body from which to
// estimate one.
func WorkloadPolicy(listen, provider string) string {
	return fmt.Sprintf(`budgets:
  - {name: calls, limit: %d/min, tenants: {fair: true}}
  - {name: tokens, limit: %d tokens/min, tenants: {fair: true}}
listeners:
  - name: gateway
    listen: %q
    backends: [{url: "http://%s"}]
    trusted_peers: [127.0.0.0/8]
    tenant: {header: X-Team}
    budget: calls
    charges:
      - {budget: tokens, measure: llm-tokens, estimate: recent, cost: 2000, max: 8000, ask_usage: true}
`, RequestsPerMinute, TokensPerMinute, listen, provider)
}

// Workload describes which teams call the gateways, and when. Each region has one small
// (low-volume) team, and a greedy team may call continuously.
type Workload struct {
	Seed uint64
	// Warmup is an initial time without calls, in which the nodes' token buckets fill. Length is
	// the duration of the measured calls.
	Warmup, Length time.Duration
	// GreedyRegions is the number of regions from which the greedy team calls.
	GreedyRegions int
	// SmallTeamsOnly is a period between Warmup and Length in which only the small teams call.
	SmallTeamsOnly time.Duration
	// Polite makes the greedy team obey Retry-After, as the small teams always do.
	Polite bool
}

const (
	smallEvery    = 15 * time.Second // mean time between a small team's calls
	smallSize     = 400              // minimum tokens of a prompt and of a completion; the maximum is three times that
	greedyWorkers = 6                // concurrent callers of the greedy team in each of its regions
	greedyPause   = 250 * time.Millisecond
)

// call is one request to the model. The gateway can determine its cost only at the end of the
// response.
type call struct {
	prompt, completion int64
}

func (c call) tokens() int64 { return c.prompt + c.completion }

func (c call) duration() time.Duration { return time.Duration(c.completion) * PerToken }

// caller is a simulated client. A small team's caller makes one call, and a greedy team's caller
// makes calls until the run ends.
type caller struct {
	team   string
	region int
	start  time.Duration // after the warmup
	polite bool
	rand   *rand.Rand
}

func (c *caller) greedy() bool { return c.team == GreedyTeam }

func (c *caller) next() call {
	size := int64(smallSize)
	if c.greedy() {
		size = 900
	}
	return call{size + c.rand.Int64N(2*size), size + c.rand.Int64N(2*size)}
}

func (c *caller) pause(retryAfter time.Duration) time.Duration {
	if c.polite {
		return retryAfter
	}
	return greedyPause
}

// callers returns all callers of the workload. The small teams' calls depend only on the seed, not
// on the greedy team's settings.
func (s Workload) callers() (all []*caller) {
	r := rand.New(rand.NewPCG(s.Seed, 0))
	add := func(team string, region int, start time.Duration, polite bool) {
		all = append(all, &caller{team, region, start, polite, rand.New(rand.NewPCG(r.Uint64(), 0))})
	}
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	for region, team := range smallTeams {
		for at := upTo(smallEvery); at < s.SmallTeamsOnly+s.Length; at += upTo(2 * smallEvery) {
			add(team, region, at, true)
		}
	}
	for i := range s.GreedyRegions * greedyWorkers {
		add(GreedyTeam, i/greedyWorkers, s.SmallTeamsOnly+upTo(time.Second), s.Polite)
	}
	return all
}
