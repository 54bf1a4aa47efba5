//go:build !race

package keyed

// newKeys is the number of distinct keys sent to a table sized for a hundred thousand.
const newKeys = 1_000_000
