package main

import (
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

// phase is a part of a cycle. Its extra load, as fractions of the limit, is a flood of the
// lowest class at the first node and a flash crowd of the highest class at the last.
type phase struct {
	name         string
	part         float64
	flood, crowd float64
}

func phases() []phase {
	return []phase{
		{"calm", 0.2, 0, 0},
		{"flood", 0.4, 1.5, 0},
		{"crowd", 0.4, 1.5, 0.5},
	}
}

// plan is one cycle of load: a stream for each class at each node, in the order
// class*nodes + node. The classes in between offer nothing.
func plan(s *cluster, seed uint64, cycle time.Duration) load.Config {
	cfg := load.Config{Seed: seed, Bin: time.Second}
	var weights []int64
	for _, n := range s.nodes {
		weights = append(weights, n.Weight)
	}
	for _, class := range s.classes {
		for _, n := range s.nodes {
			cfg.Streams = append(cfg.Streams, load.NewClassStream(n.Name, class, at(n.Name, edgePort)))
		}
	}
	for _, p := range phases() {
		length := time.Duration(p.part * float64(cycle)).Round(time.Millisecond)
		cfg.Phases = append(cfg.Phases, load.Phase{Name: p.name, Length: length})
		high, low := load.Surge(s.limit, weights, p.flood, p.crowd)
		rates := make([]float64, len(cfg.Streams))
		copy(rates[len(rates)-len(low):], low)
		copy(rates, high)
		for i, rate := range rates {
			cfg.Streams[i].Rates = append(cfg.Streams[i].Rates, rate)
		}
	}
	return cfg
}
