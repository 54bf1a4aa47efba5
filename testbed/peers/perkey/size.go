package perkey

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// filled returns a cluster in which n keys have each been counted once and replicated.
func filled(n int) (*cluster, error) {
	c := newCluster(n, lan)
	for i := range n {
		c.decideAtOwner(uint32(i))
		if i%1000 == 0 {
			c.advance(10 * time.Millisecond)
		}
	}
	c.advance(time.Second)
	if c.sum(shards) != 2*int64(n) {
		return nil, fmt.Errorf("%d keys have %d counts, want two each", n, c.sum(shards))
	}
	return c, nil
}

// size measures the memory per key, and the time of a decision in a large and in a small table. The
// times have no bound, because they differ only by cache misses. perkey/nodes bounds the CPU time
// of an entire call.
func (s Scale) size() measure.Case {
	const id = "perkey/size"
	var few, many *cluster
	var live, kept float64
	side := func(name string, c **cluster, draw func() []uint32) measure.Side {
		var order []uint32
		at := 0
		return measure.Side{Name: name, Batch: func(context.Context) (measure.Reading, error) {
			if order == nil {
				order = draw()
			}
			(*c).advance(200 * time.Millisecond)
			next := func(int) bool { at++; return (*c).decideAtOwner(order[at%drive.Draws]) }
			if r, err := s.timed(next); err != nil { // warm the CPU caches, which the other sides have evicted
				return r, err
			}
			return s.timed(next)
		}}
	}
	value := func(name string, v *float64) measure.Side {
		return measure.Side{Name: name, Batch: func(context.Context) (measure.Reading, error) { return measure.Reading{Value: *v}, nil }}
	}
	expectations := []measure.Expectation{
		s.memory(id+"-memory", "live heap for a key over three nodes, its copy included", 64, "bytes"),
		s.memory(id+"-kept", "all that Go keeps of the system's memory for it, after a collection", 0, "bytes"),
		{ID: id + "-flat", What: "a decision among many keys beside one among few, by Zipf's law", Metric: measure.Nanos, Side: 0, Other: 1, Sense: measure.NoBound},
		{ID: id + "-uniform", What: "the same if all keys are as frequent, so that no cache helps", Metric: measure.Nanos, Side: 2, Other: 3, Sense: measure.NoBound},
		{ID: id + "-idle", What: "the same if only the few keys are in use, by Zipf's law", Metric: measure.Nanos, Side: 4, Other: 1, Sense: measure.NoBound},
	}
	expectations[0].Side, expectations[1].Side = 5, 6
	return measure.Case{
		ID: id, What: fmt.Sprintf("one decision at the key's owner, among %d keys and among %d", s.Many, s.Few),
		Batches: (s.Batches + 1) / 2, Show: []measure.Metric{measure.Nanos}, Expectations: expectations,
		Open: func(context.Context) (_ func(), err error) {
			if few, err = filled(s.Few); err != nil {
				return nil, err
			}
			liveBefore, keptBefore := liveHeap()
			many, err = filled(s.Many)
			live, kept = liveHeap()
			live, kept = (live-liveBefore)/float64(s.Many), (kept-keptBefore)/float64(s.Many)
			return func() { few, many = nil, nil }, err
		},
		Sides: []measure.Side{
			side("many, Zipf", &many, func() []uint32 { return drive.Zipf(1.1, uint32(s.Many)) }),
			side("few, Zipf", &few, func() []uint32 { return drive.Zipf(1.1, uint32(s.Few)) }),
			side("many, uniform", &many, func() []uint32 { return uniform(s.Many) }),
			side("few, uniform", &few, func() []uint32 { return uniform(s.Few) }),
			side("many, few in use", &many, func() []uint32 { return drive.Zipf(1.1, uint32(s.Few)) }),
			value("live bytes", &live), value("kept bytes", &kept),
		},
	}
}

// maxFloodHeap is the maximum live heap of three flooded nodes, in MB. Their key tables take 9 MB,
// and a node's records of which peers hold tokens for its keys take at most 36 MB.
const maxFloodHeap = 64

// flood sends requests with distinct keys to one node, much faster than its links can carry the
// requests to the keys' owners. No client waits for an owner's response, so there is no
// backpressure.
func (s Scale) flood() measure.Case {
	const id, perMillisecond, looks = "perkey/flood", 100, 10
	peak := func(delay time.Duration) (most float64) {
		before, _ := liveHeap()
		c := newCluster(s.Few, delay)
		for i := 1; i <= s.Flood; i++ {
			text := textOf(uint32(i))
			c.decide(c.nodes[0], text[:])
			if i%perMillisecond == 0 {
				c.advance(time.Millisecond)
			}
			if i%(s.Flood/looks) == 0 {
				live, _ := liveHeap()
				most = max(most, live-before)
			}
		}
		runtime.KeepAlive(c)
		return most / 1e6
	}
	return measure.Experiment(id, fmt.Sprintf("%d invented keys at 100,000/s, with tables for %d", s.Flood, s.Few),
		func(context.Context) ([]float64, error) {
			return []float64{peak(lan), peak(100 * time.Millisecond)}, nil
		},
		[]string{"in a data centre", "200 ms from the owners"},
		s.memory(id+"-near", "the most live heap of three nodes in a flood of invented keys", maxFloodHeap, "MB"),
		s.memory(id+"-far", "the same with owners that are far away", maxFloodHeap, "MB"))
}
