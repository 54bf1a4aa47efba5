//go:build upgrade

package upgrade

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// transfer replaces all nodes of a cluster by nodes that run the binary. It leaves the state only one
// way to reach them, so that a format that they cannot read is not hidden by another copy.
type transfer func(g *gateway, binary string)

// byEachTransfer runs a subtest for each way in which state reaches another version.
func byEachTransfer(t *testing.T, test func(*testing.T, transfer)) {
	for name, by := range map[string]transfer{"disks": byDisks, "network": byNetwork, "snapshot": bySnapshot} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, by)
		})
	}
}

// startListed starts the nodes of the roster listed, and waits until they serve.
func (g *gateway) startListed(binary string, flags ...string) {
	g.t.Helper()
	g.Start(fleet.Options{Disk: true, Binary: binary, Flags: flags}, "ams", "fra", "sin")
	g.awaitReady()
}

// awaitReady waits until the nodes share their budget, and count keys together if they have key limits.
func (g *gateway) awaitReady() {
	g.t.Helper()
	g.AwaitShared(g.Running()...)
	if g.Running()[0].Status().Keys != nil {
		g.awaitServing()
	}
}

func (g *gateway) stop(nodes ...*fleet.Node) {
	g.t.Helper()
	if codes := g.Stop(patience, nodes...); slices.Max(codes) != 0 || slices.Min(codes) != 0 {
		g.t.Fatalf("the nodes exit with %v", codes)
	}
}

// changeGossipKey gives later processes a gossip key from which they cannot derive the secret for
// hashing keys and signing IDs. They must then read the stored secret.
func (g *gateway) changeGossipKey() {
	keys := append([]string{strconv.Quote(rig.NewKey())}, g.gossipKeys...)
	if g.gossipKeys != nil {
		g.gossipKeys = keys
	}
	section := regexp.MustCompile(`gossip: \{(keys: \[.*?\], )?`)
	g.Config = section.ReplaceAllLiteralString(g.Config, fmt.Sprintf("gossip: {keys: [%s], ", strings.Join(keys, ", ")))
}

// keepGossipKeys makes changeGossipKey list the earlier keys after the new one, because removing a key
// ends its clearances. The secret is derived only from the first key.
func (g *gateway) keepGossipKeys() { g.gossipKeys = []string{strconv.Quote(g.Key)} }

func byDisks(g *gateway, binary string) {
	g.t.Helper()
	g.stop(g.Running()...)
	g.changeGossipKey()
	g.startListed(binary)
	if !g.restored { // the losses that a restore reports are logged as errors
		readsItsFiles(g.t, g.Running())
	}
}

func byNetwork(g *gateway, binary string) {
	g.t.Helper()
	for _, n := range g.Running() {
		g.stop(n)
		n.LoseDisk()
		n.Start(fleet.Options{Disk: true, Binary: binary})
		g.awaitReady()
	}
}

// bySnapshot restores a snapshot into a new cluster. Each of its commands fails unless it has
// understood the entire file.
func bySnapshot(g *gateway, binary string) {
	g.t.Helper()
	bySnapshotAfter(g, binary, func() {})
}

// bySnapshotAfter is bySnapshot, but calls serve on the new cluster before the restore.
func bySnapshotAfter(g *gateway, binary string, serve func()) {
	g.t.Helper()
	file, nodes := filepath.Join(g.t.TempDir(), "backup.snap"), g.Running()
	nodes[0].MustRun("snapshot", "save", file)
	inspect := func() []string { return leaves(g.t, nodes[0].MustRun("snapshot", "inspect", "--json", file)) }
	saved := inspect()
	for _, n := range nodes {
		n.Kill()
		n.LoseDisk()
	}
	g.changeGossipKey()
	g.startListed(binary, first...)
	kept(g.t, "facts about the snapshot", saved, inspect())
	serve()
	nodes[0].MustRun("snapshot", "restore", file)
	g.restored = true
}
