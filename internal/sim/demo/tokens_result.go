package demo

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/sim/report"
)

// GatewayResult holds the counts of the teams and of the provider for one run of a [Workload].
type GatewayResult struct {
	Seconds          float64         `json:"seconds"`
	ProviderRefusals int             `json:"provider_refusals"`
	Teams            map[string]Team `json:"teams"`
}

// Team holds one team's results.
type Team struct {
	Calls    int64 `json:"calls"` // calls that the provider served
	Tokens   int64 `json:"tokens"`
	Refusals int64 `json:"refusals"`
	// WaitSeconds is the total time that the team paused after refusals, including for calls that
	// were never served.
	WaitSeconds float64 `json:"wait_seconds"`
}

func (t Team) meanWait() float64 { return t.WaitSeconds / float64(max(t.Calls, 1)) }

func (s Workload) newResult() GatewayResult {
	return GatewayResult{Seconds: s.Length.Seconds(), Teams: map[string]Team{}}
}

func (r *GatewayResult) served(team string, c call) {
	t := r.Teams[team]
	t.Calls, t.Tokens = t.Calls+1, t.Tokens+c.tokens()
	r.Teams[team] = t
}

func (r *GatewayResult) refused(team string, pause time.Duration) {
	t := r.Teams[team]
	t.Refusals, t.WaitSeconds = t.Refusals+1, t.WaitSeconds+pause.Seconds()
	r.Teams[team] = t
}

// Tokens returns the total number of tokens that all teams used.
func (r *GatewayResult) Tokens() (sum int64) {
	for _, t := range r.Teams {
		sum += t.Tokens
	}
	return sum
}

// UsedPercent returns the tokens used as a percentage of the limit over the run's length. A short
// run can exceed 100, because the buckets start full.
func (r *GatewayResult) UsedPercent() float64 {
	return 100 * float64(r.Tokens()) / (r.Seconds / 60 * TokensPerMinute)
}

// Comparison holds the results of one workload with and without the greedy team.
type Comparison struct {
	With    GatewayResult `json:"with_greedy"`
	Without GatewayResult `json:"without_greedy"`
}

// Claims checks the gateway's guarantees against the results. label is prefixed to the description
// of each check.
func (c *Comparison) Claims(label string) []report.Claim {
	longer := 0.0
	for name, alone := range c.Without.Teams {
		longer = max(longer, c.With.Teams[name].meanWait()-alone.meanWait())
	}
	return []report.Claim{
		report.AtMost(label+"calls that the provider refused", float64(c.With.ProviderRefusals+c.Without.ProviderRefusals), 0),
		report.AtLeast(label+"tokens used, % of the limit", c.With.UsedPercent(), 97),
		report.AtMost(label+"wait that the greedy team adds to a small team's call, s", longer, 0.1),
	}
}

// Table formats the comparison as a text table with one row per team.
func (c *Comparison) Table() string {
	table := report.Table{{"team", "calls", "tokens", "429s", "mean wait", "without " + GreedyTeam}}
	for _, name := range slices.Sorted(maps.Keys(c.With.Teams)) {
		t, alone := c.With.Teams[name], "-"
		if name != GreedyTeam {
			alone = fmt.Sprintf("%.2f s", c.Without.Teams[name].meanWait())
		}
		table.Add(name, humanize.Comma(t.Calls), humanize.Comma(t.Tokens), humanize.Comma(t.Refusals), fmt.Sprintf("%.2f s", t.meanWait()), alone)
	}
	return table.Text("  ", 0)
}
