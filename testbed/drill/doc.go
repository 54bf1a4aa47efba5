// Package drill tests subak drill: that it passes on the file of every job of subak init, and that its
// figures are those of real processes on an emulated network. The package contains only tests; run them
// as root with make suite NAME=drill.
//
// Its API may change at any time.
package drill
