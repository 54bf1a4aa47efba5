//go:build race

package keyed

// newKeys is the number of distinct keys sent to the table. It is lower in this build because the
// race detector makes every memory access expensive.
const newKeys = 250_000
