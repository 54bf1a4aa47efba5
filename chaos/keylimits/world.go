// Package keylimits is the fault campaign against key limits, and their stories. Both run the real core
// on package keynet.
package keylimits

import "github.com/subak-io/subak/internal/sim/keynet"

// World is a simulated cluster, to which the stories add their clients.
type World struct{ *keynet.World }

// Node is one of its machines.
type Node = keynet.Node

// NewWorld returns n machines that are down.
func NewWorld(seed uint64, n int) *World { return &World{keynet.NewWorld(seed, n)} }
