// Package idle measures what real nodes cost when they start together, and when nothing happens.
// The nodes run with the files of subak init, on the loopback interface of a network namespace.
// The package contains only tests; run them as root on a quiet machine with make suite NAME=idle.
//
// Its API may change at any time.
package idle
