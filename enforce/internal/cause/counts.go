package cause

import "sync/atomic"

// Counts are decisions by cause. They are safe for concurrent use.
type Counts [Count]atomic.Int64

// OfReason returns the sum of the causes that an enforce.Reason stands for.
func (n *Counts) OfReason(reason uint8) (sum int64) {
	for c := range Cause(Count) {
		if c.Reason() == reason {
			sum += n[c].Load()
		}
	}
	return sum
}

// Refusals visits the causes that have occurred. Most classes can meet only a few, and a
// series for each of the others would be waste.
func (n *Counts) Refusals(visit func(name string, count int64)) {
	for c := None + 1; c < Count; c++ {
		if count := n[c].Load(); count > 0 {
			visit(c.String(), count)
		}
	}
}
