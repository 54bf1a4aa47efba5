package checker

import (
	"slices"
	"time"
)

// The lease protocol's default safety margins for clock drift (rule "drift-margin").
const (
	epsPercent = 1
	guard      = 25 * time.Millisecond
)

// lease returns how long a lender waits before it reclaims a loan from an unresponsive borrower
// (rule "term-from-receipt").
func (j *checker) lease() time.Duration { return j.r.Term + j.r.Term*epsPercent/100 }

// propagationTime returns the maximum time, without packet loss, until every node has received a
// change and responded: a round trip plus a gossip tick at each end.
func (j *checker) propagationTime() time.Duration { return j.r.MaxRTT + 2*j.r.Tick }

// independentAt returns the time from which the sides of a partition work independently: the
// capacity loans across the cut have expired, and each side has redistributed its own nodes'
// guaranteed capacity.
func (j *checker) independentAt(cut time.Duration) time.Duration {
	return cut + j.lease() + 2*j.propagationTime() + j.r.Bin
}

// startupTime is the time from the start of a process until all peers receive its gossip, on a busy
// machine.
const startupTime = 1500 * time.Millisecond

// restartTime returns how long a restarted node may have no share of the budget's capacity (rules
// "quarantine" and "proof").
func (j *checker) restartTime() time.Duration { return startupTime + j.lease() + 2*j.propagationTime() }

// limit returns the budget's limit in bin b, in requests/s. During a change, it returns the smaller
// of the old and new limits.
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

// base returns the base (guaranteed capacity) of node i in bin b, computed from the initial
// membership. That suffices, because no scenario checks bases after it changes the membership.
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

// flow returns the net capacity that a set of nodes has borrowed in bin b, as a fraction of the
// limit. It is negative if the nodes are net lenders.
func (j *checker) flow(nodes []int, b int) float64 {
	sum := 0.0
	for _, i := range nodes {
		sum += at(j.r.Series[i].Share, b) - j.base(i, b)
	}
	return sum / j.limit(b)
}
