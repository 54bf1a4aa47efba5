//go:build race

package ledger

// underRace is set when the race detector is on, which makes the exploration ten times slower.
const underRace = true
