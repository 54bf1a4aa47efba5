package checker

import (
	"slices"
	"time"
)

// The protocol's default margins (rule "drift-margin").
const (
	epsPercent = 1
	guard      = 25 * time.Millisecond
)

// lease is how long a lender waits for a silent borrower (rule "term-from-hearing").
func (j *checker) lease() time.Duration { return j.r.Term + j.r.Term*epsPercent/100 }

// propagationTime is the longest time, without loss, until every node has learned of a change and
// answered: a round trip plus a tick at each end.
func (j *checker) propagationTime() time.Duration { return j.r.MaxRTT + 2*j.r.Tick }

// independentAt is when the sides of a cut work independently: the loans across it have ended, and
// each side has shared out its own bases.
func (j *checker) independentAt(cut time.Duration) time.Duration {
	return cut + j.lease() + 2*j.propagationTime() + j.r.Bin
}

// startupTime is the time from a process's start until all peers hear it, on a busy machine.
const startupTime = 1500 * time.Millisecond

// restartTime is how long a restarted node may have no share (rules "quarantine" and "proof").
func (j *checker) restartTime() time.Duration { return startupTime + j.lease() + 2*j.propagationTime() }

// limit is the budget in a bin, in requests/s; the smaller one while it changes.
func (j *checker) limit(b int) float64 {
	now := j.r.Limit
	t := time.Duration(b) * j.r.Bin
	for _, c := range j.r.Limits {
		switch {
		case t >= c.In:
			now = c.Limit
		case t >= c.At:
			now = min(now, c.Limit)
		}
	}
	return float64(now)
}

// base returns the base of node i in bin b under the initial roster. Scenarios make no claims
// about bases after they change the roster.
func (j *checker) base(i, b int) float64 {
	if slices.Contains(j.s.Absent, j.r.Nodes[i]) {
		return 0
	}
	sum := int64(0)
	for k, w := range j.r.Weights {
		if !slices.Contains(j.s.Absent, j.r.Nodes[k]) {
			sum += w
		}
	}
	return j.limit(b) * float64(j.r.Weights[i]) / float64(max(sum, 1))
}

// flow is how much a set of nodes has borrowed in a bin, as a part of the limit; negative if
// it has lent.
func (j *checker) flow(nodes []int, b int) float64 {
	sum := 0.0
	for _, i := range nodes {
		sum += at(j.r.Series[i].Share, b) - j.base(i, b)
	}
	return sum / j.limit(b)
}
