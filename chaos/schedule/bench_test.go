package schedule

import (
	"testing"

	"github.com/subak-io/subak/chaos"
)

// BenchmarkSeed measures one seed of 1,000 steps, rotating through all modes and profiles.
func BenchmarkSeed(b *testing.B) {
	r := New(Options{})
	seed := uint64(0)
	for b.Loop() {
		seed++
		if res := r.Run(seed, chaos.ModeOf(seed), 1000); res.Violation != nil {
			b.Fatal(res.Violation.Detail)
		}
	}
}
