// Package pages checks that real nodes with default settings serve real traffic: visitors who load
// pages during a flood, a class within its reserve, small responses beside downloads, and the
// named cases of the scorecard.
//
// Its API may change at any time.
//
// Most cases run a cluster on loopback and, at the same time, one node that has the whole budget. Both
// get the same arrivals, and each has its own origin, where the bound is checked. A cluster should
// admit what the one node admits, at most a few round trips later.
//
// The tests need the build tag pages: run make suite NAME=pages. The flag -pages names a file of recorded
// pages, which replace the made-up ones.
package pages
