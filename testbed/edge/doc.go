// Package edge checks the job of a CDN on real nodes: a cap for each of 100,000 domains, visitors who
// are cleared during a flood, and the pages that a browser gets.
//
// Its API may change at any time.
//
// The tests need the build tag edge: run make suite NAME=edge.
package edge
