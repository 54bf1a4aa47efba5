package steer

import (
	"math"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/lapack/gonum"
)

// sanitize returns x if it is a plausible rate or delay, and 0 otherwise. Within the accepted
// range, no product of a few values overflows or underflows.
func sanitize(x float64) float64 {
	if x > 1e-12 && x < 1e18 {
		return x
	}
	return 0
}

func finite(x float64) bool { return x <= math.MaxFloat64 }

// ratio returns x/whole, or 0 if whole is 0.
func ratio(x, whole float64) float64 {
	if whole > 0 {
		return x / whole
	}
	return 0
}

// scaleTo scales x so that it sums to total, unless it sums to 0.
func scaleTo(total float64, x []float64) {
	sum := floats.Sum(x)
	for j := range x {
		x[j] = total * ratio(x[j], sum)
	}
}

// Matrix returns a matrix of zeros with a row for each source.
func Matrix(sources, backends int) [][]float64 {
	cells, rows := make([]float64, sources*backends), make([][]float64, sources)
	for i := range rows {
		rows[i] = cells[:backends:backends]
		cells = cells[backends:]
	}
	return rows
}

// solveLinear overwrites b with the solution of a*x = b, and destroys a. It reads the upper
// triangle of a and reports whether a was positive definite. Unlike mat.Cholesky, the LAPACK
// routines allocate nothing.
func solveLinear(a, b []float64) bool {
	var lapack gonum.Implementation
	n := len(b)
	if !lapack.Dpotf2(blas.Upper, n, a, n) {
		return false
	}
	lapack.Dpotrs(blas.Upper, n, 1, a, n, b, 1)
	return true
}

// fill finds by bisection the marginal cost between low and high at which a source's routes
// together carry rate, and writes each route's rate into x. take must not fall as the cost rises.
func fill(x []float64, rate, low, high float64, take func(j int, cost float64) float64) {
	taken := func(cost float64) (sum float64) {
		for j := range x {
			x[j] = max(0, take(j, cost))
			sum += x[j]
		}
		return sum
	}
	for range 56 {
		if mid := (low + high) / 2; taken(mid) < rate {
			low = mid
		} else {
			high = mid
		}
	}
	taken(high)
	scaleTo(rate, x)
}
