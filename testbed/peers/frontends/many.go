package frontends

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	// fillKeys is the maximum number of descriptors in one call.
	fillKeys = 32
	// flatWithin is the maximum ratio between the time with many keys and the time with few keys.
	// The margin above 1 allows for noise and cache misses.
	flatWithin = 1.25
)

// amongMany compares the CPU time of an end-to-end call in two clusters of three real nodes, one
// with many keys and one with few. Unlike the case perkey/size, it includes all costs of a large
// key table: sweeps, replication and garbage collection. No key is frequent enough for nodes to
// cache tokens for it, so each decision reads the table. Throughput is not compared, because both
// clusters share the cores.
func (b *Bench) amongMany() measure.Case {
	const id = "perkey/nodes"
	few, many := uint32(b.Scale.Keys/10), uint32(b.Scale.Keys*10)
	if b.Scale.Smoke {
		many = 2 * few
	}
	t := rpcTarget(0)
	t.Conns = 2 * replicas
	return b.withBackgroundCPU(measure.Case{
		ID: id, Batches: min(4, b.Scale.Batches), RoundsDivisor: 3, Show: []measure.Metric{measure.CPU},
		What:         fmt.Sprintf("RLS: one call at three nodes, for one of %d keys in turn and for one of %d", many, few),
		Expectations: []measure.Expectation{atMost(id+"-flat", "CPU of all nodes for a decision among many keys, beside one among few", measure.CPU, flatWithin)},
	}, t, ofFilled("many keys", many), ofFilled("few keys", few))
}

// ofFilled returns a contender of three nodes that are preloaded with the given number of keys. The
// benchmark then requests the same keys.
func ofFilled(name string, keys uint32) contender {
	return contender{name, func(ctx context.Context, r *harness) (server, error) {
		s, err := keyNodes(ctx, r, "hour", max(int(keys), 10_000))
		s.keys = keys
		if err != nil {
			return s, err
		}
		t := rpcTarget(keys)
		one := t.Request // concatenated protobuf messages merge their descriptors
		t.Addr = s.addr
		t.Conns = replicas
		t.Request = bytes.Repeat(one, fillKeys)
		for i := 1; i < fillKeys; i++ {
			t.VaryToo = append(t.VaryToo, t.Vary+i*len(one))
		}
		i, err := r.gen.Dial(t)
		if err == nil {
			_, err = r.gen.Drive(drive.Order{Index: i, Count: (int64(keys) + fillKeys - 1) / fillKeys})
		}
		if err != nil {
			return s, err
		}
		return s, s.process.Await(ctx, "a count and a copy of every key", func() bool { return s.counts() >= 2*float64(keys) })
	}}
}

// counts returns the total number of entries in the key tables of all nodes.
func (s *server) counts() (sum float64) {
	for ; s != nil; s = s.beside {
		for line := range strings.Lines(string(s.node.Metrics())) {
			if value, ok := strings.CutPrefix(line, `budget_key_table_counts{table="default"}`); ok {
				n, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
				sum += n
			}
		}
	}
	return sum
}
