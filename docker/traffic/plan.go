package main

import (
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

// phase is a part of a load cycle. flood is extra load of the lowest class at the first node, and
// crowd is extra load of the highest class at the last node, both as fractions of the limit.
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

// plan returns one cycle of load: a stream for each class at each node, at index class*nodes +
// node. Only the highest and the lowest class get requests.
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
