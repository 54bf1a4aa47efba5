//go:build race

package envoy

// values is the number of distinct descriptor values that the memory test sends. The race detector
// makes the test ten times slower, so this is a tenth of the usual number.
const values = 100_000
