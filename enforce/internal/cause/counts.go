package cause

import "sync/atomic"

// Counts counts decisions by cause. It is safe for concurrent use.
type Counts [Count]atomic.Int64

// OfReason returns the total count of all causes that map to the given enforce.Reason.
func (n *Counts) OfReason(reason uint8) (sum int64) {
	for c := range Cause(Count) {
		if c.Reason() == reason {
			sum += n[c].Load()
		}
	}
	return sum
}

// Refusals calls visit for each refusal cause whose count is not zero. Most classes can have only a
// few causes, and a metric series for each of the other causes would be wasted.
func (n *Counts) Refusals(visit func(name string, count int64)) {
	for c := None + 1; c < Count; c++ {
		if count := n[c].Load(); count > 0 {
			visit(c.String(), count)
		}
	}
}
