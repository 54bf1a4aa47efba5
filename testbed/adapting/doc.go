// Package adapting measures how the adaptive limit of three real nodes follows origin servers that
// throttle, lose workers, slow down, recover or send false rate limit headers. It takes eight
// minutes and depends on timing, so it is run by hand: make adapt-test.
package adapting
