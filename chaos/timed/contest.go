package timed

import "github.com/subak-io/subak/internal/sim/contest"

// These types live in package contest, which can be linked without the faults.
type (
	// Contest is [contest.Contest].
	Contest = contest.Contest
	// Contested is [contest.Result].
	Contested = contest.Result
	// Served is [contest.Served].
	Served = contest.Served
)

// DefaultContest returns [contest.Default].
func DefaultContest() Contest { return contest.Default() }
