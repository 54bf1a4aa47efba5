//go:build race

package keyed

// strangers is how many new keys come: the race detector makes each word expensive.
const newKeys = 250_000
