package demo

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// This part is the gateway case behind subak demo --tokens: teams in three regions share
// one key of a language model's provider, which limits requests and tokens a minute.
//
// A [Tour] shows keys, dollars and failover on real nodes. A [Workload] shows fairness and the use of
// the limit: on real nodes, and for an hour on whole nodes in virtual time.

// The provider's limits for the key.
const (
	RequestsPerMinute = 60
	TokensPerMinute   = 100_000
)

// Regions is the number of nodes.
const Regions = 3

// GreedyTeam names the team that takes all that it can get.
const GreedyTeam = "batch"

var smallTeams = [Regions]string{"search", "support", "docs"}

// PerToken is how long the model of a scene takes for each token of output.
const PerToken = 2 * time.Millisecond

// WorkloadPolicy is the budgets and listeners of a scene's node. It writes a cost, because simulated calls
// have no body to estimate them by.
func WorkloadPolicy(listen, provider string) string {
	return fmt.Sprintf(`budgets:
  - {name: calls, limit: %d/min, tenants: {fair: true}}
  - {name: tokens, limit: %d tokens/min, tenants: {fair: true}}
listeners:
  - name: gateway
    listen: %q
    backends: [{url: "http://%s"}]
    tenant: {header: X-Team}
    budget: calls
    charges:
      - {budget: tokens, measure: llm-tokens, estimate: recent, cost: 2000, max: 8000, ask_usage: true}
`, RequestsPerMinute, TokensPerMinute, listen, provider)
}

// Workload describes who calls when. Each region has one small team.
type Workload struct {
	Seed uint64
	// Warmup is a time without calls, in which the nodes' buckets fill. Length follows it.
	Warmup, Length time.Duration
	// GreedyRegions is in how many regions the greedy team calls.
	GreedyRegions int
	// SmallTeamsOnly is how long the small teams are alone, between Warmup and Length.
	SmallTeamsOnly time.Duration
	// Polite makes the greedy team obey Retry-After, as the small teams always do.
	Polite bool
}

const (
	smallEvery    = 15 * time.Second // on average
	smallSize     = 400              // the least tokens of a prompt and of an answer; the most are three times that
	greedyWorkers = 6                // in each of its regions
	greedyPause   = 250 * time.Millisecond
)

// call is one request. The gateway learns its cost only from the end of its answer.
type call struct {
	prompt, completion int64
}

func (c call) tokens() int64 { return c.prompt + c.completion }

func (c call) duration() time.Duration { return time.Duration(c.completion) * PerToken }

// caller makes one call of a small team, or the endless calls of a greedy worker.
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

// callers gives the small teams the same calls, whatever the greedy one does.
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
