package engine

import (
	"time"

	"github.com/subak-io/subak/internal/sim/topology"
)

// CityDelays returns one-way delays for n nodes, assigned round-robin to 22 cities. Nodes in the
// same city are 0.3 ms apart.
//
// The cities are topology.Scattered22. The scorecard's cases and the campaigns' saved seeds depend on
// these exact delays. The published reaction times are measured on the evaluation's cities instead,
// which are topology.Cities22.
func CityDelays(n int) [][]int64 {
	d := topology.Scattered22().OneWay
	return Matrix(n, func(i, j int) int64 {
		a, b := i%len(d), j%len(d)
		if a == b {
			return int64(300 * time.Microsecond)
		}
		return int64(d[a][b])
	})
}

// Matrix returns delay(i, j) for all ordered pairs of n nodes.
func Matrix(n int, delay func(i, j int) int64) [][]int64 {
	m := make([][]int64, n)
	for i := range m {
		m[i] = make([]int64, n)
		for j := range m[i] {
			if i != j {
				m[i][j] = delay(i, j)
			}
		}
	}
	return m
}

// LongestRoundTrip is the greatest round trip of a matrix of delays.
func LongestRoundTrip(m [][]int64) (rtt time.Duration) {
	for i := range m {
		for j := range m {
			rtt = max(rtt, time.Duration(m[i][j]+m[j][i]))
		}
	}
	return rtt
}
