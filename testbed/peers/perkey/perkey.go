// Package perkey benchmarks key limits inside one process: the time per decision, and memory.
//
// It runs three real counters in virtual time, and passes packets in memory. A decision is timed
// from the key's text to the verdict, and reads the system clock as a node does. Deferred work,
// such as replication, is not included; the case perkey/redis in package frontends includes
// everything.
package perkey

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/library"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// Scale sets the size of the benchmarks.
type Scale struct {
	Decisions, Batches int // decisions per batch; batches per side in a round
	Few, Many          int // keys in a small table and in a large one
	Flood              int // distinct keys in the flood
	// Smoke skips the bounds on memory per key, which do not hold for small tables.
	Smoke bool
}

// Cases returns all cases.
func (s Scale) Cases() []measure.Case {
	return []measure.Case{s.decision(), s.flood(), s.size()}
}

// timed runs a batch of decisions, which must all admit.
func (s Scale) timed(decide func(i int) bool) (measure.Reading, error) {
	start := time.Now()
	for i := range s.Decisions {
		if !decide(i) {
			return measure.Reading{}, fmt.Errorf("decision %d refused", i)
		}
	}
	return measure.Reading{Ops: int64(s.Decisions), Elapsed: time.Since(start)}, nil
}

func uniform(n int) []uint32 {
	rng, order := rand.New(rand.NewPCG(1, 2)), make([]uint32, drive.Draws)
	for i := range order {
		order[i] = rng.Uint32N(uint32(n))
	}
	return order
}

// decision measures one node's decision for one of 10,000 keys, the same number as in the case
// library/tenants. The node owns a third of the keys. For the other keys it holds tokens borrowed
// from their owners.
func (s Scale) decision() measure.Case {
	const id, keyBytes = "perkey/decision", len("customer-00000")
	var (
		c     *cluster
		texts [][]byte
		// The keys of all requests, concatenated, so that each limiter gets a request's key without
		// a lookup, as it would in a frontend.
		stream []byte
		names  string
		allow  func(string) bool
	)
	ours := func(i int) bool { return c.decide(c.nodes[0], stream[i%drive.Draws*keyBytes:][:keyBytes]) }
	withTokens := func(batch func() (measure.Reading, error)) func(context.Context) (measure.Reading, error) {
		return func(context.Context) (measure.Reading, error) {
			c.borrow(texts)
			before := c.sum(waited)
			r, err := batch()
			if n := c.sum(waited) - before; n > 0 {
				return r, fmt.Errorf("%d decisions had no tokens at hand", n)
			}
			return r, err
		}
	}
	return measure.Case{
		ID: id, What: "one decision for one of 10,000 keys, uniform, with tokens at hand", Batches: s.Batches, Show: []measure.Metric{measure.Nanos},
		Open: func(context.Context) (func(), error) {
			c, allow = newCluster(1<<22, lan), library.MapOfLimiters(1e6, 1e7)
			for i := range min(10_000, s.Few) {
				texts = append(texts, fmt.Appendf(nil, "customer-%05d", i))
				allow(string(texts[i]))
			}
			for _, i := range uniform(len(texts)) {
				stream = append(stream, texts[i]...)
			}
			names = string(stream)
			return func() {
				c = nil
				texts = nil
				stream = nil
				names = ""
			}, nil
		},
		Sides: []measure.Side{
			{Name: "Hash, AppendCharges and Decide", Batch: withTokens(func() (measure.Reading, error) { return s.timed(ours) })},
			{Name: "RWMutex map of x/time/rate", Batch: func(context.Context) (measure.Reading, error) {
				return s.timed(func(i int) bool { return allow(names[i%drive.Draws*keyBytes:][:keyBytes]) })
			}},
			{Name: "allocations of ours", Batch: withTokens(func() (measure.Reading, error) {
				i := 0
				return measure.Reading{Value: testing.AllocsPerRun(s.Decisions/10, func() { ours(i); i++ })}, nil
			})},
		},
		Expectations: []measure.Expectation{
			{ID: id, What: "a key's decision, beside an RWMutex map of x/time/rate", Metric: measure.Nanos, Other: 1, Goal: 0.6},
			{ID: id + "-allocs", What: "its allocations", Metric: measure.Value, Relation: measure.Alone, Side: 2, Unit: "allocs"},
		},
	}
}

// borrow sends the first node enough requests for each key that the key's owner grants that node
// the tokens for an entire batch.
func (c *cluster) borrow(texts [][]byte) {
	const requests, cost = 6, 100
	c.advance(2 * time.Second) // lets earlier tokens return to their owners
	at := c.nodes[0]
	for range requests {
		for i, text := range texts {
			c.charges, _ = at.Entries[0].AppendCharges(c.charges[:0], at.Entries[0].Hash(text), "", cost)
			at.With(func(core *replication.Core, now int64) {
				if _, decided := core.Take(now, &c.charges[0].Request); !decided {
					core.Wait(now, &c.charges[0].Request, &replication.Waiter{Done: func(replication.Verdict) {}})
				}
			})
			if i%1000 == 0 {
				c.advance(4 * lan)
			}
		}
		c.advance(4 * lan)
	}
}

// liveHeap returns the bytes of live heap, and the bytes that the Go runtime retains from the
// operating system.
func liveHeap() (live, kept float64) {
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc), float64(m.Sys - m.HeapReleased)
}

func (s Scale) memory(id, what string, goal float64, unit string) measure.Expectation {
	c := measure.Expectation{ID: id, What: what, Metric: measure.Value, Relation: measure.Alone, Goal: goal, Unit: unit}
	if s.Smoke || goal == 0 {
		c.Sense = measure.NoBound
	}
	return c
}
