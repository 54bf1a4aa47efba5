//go:build race

package keyed

// newKeys is the number of distinct keys sent to the table. It is lower here because the race
// detector makes each word expensive.
const newKeys = 250_000
