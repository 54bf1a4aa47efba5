// Package scaling tests automatic membership on real processes, and measures the CPU time of a large
// cluster. It has only tests.
//
// Its API may change at any time.
package scaling
