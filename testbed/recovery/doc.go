// Package recovery tests on real processes that accidents lose nothing, and that service
// returns after them. It has only tests, which make recovery-test runs.
package recovery
