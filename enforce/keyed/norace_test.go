//go:build !race

package keyed

// newKeys is how many new keys come to a table of a hundred thousand.
const newKeys = 1_000_000
