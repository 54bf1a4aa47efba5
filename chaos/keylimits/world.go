// Package keylimits tests per-key limits under faults. It has a randomized campaign (campaign.go)
// and scripted scenarios (the test files). Both run the real replication core on the simulated
// network of package keynet.
//
// Its API may change at any time.
package keylimits

import "github.com/subak-io/subak/internal/sim/keynet"

// World is a simulated cluster, to which the tests add their clients.
type World struct{ *keynet.World }

// Node is one machine of a World.
type Node = keynet.Node

// NewWorld returns a cluster of n machines that have not been started.
func NewWorld(seed uint64, n int) *World { return &World{keynet.NewWorld(seed, n)} }
