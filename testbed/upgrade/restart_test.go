//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// Without a peer, a restarted node serves only if it can read the file "alive" of its previous process.
func TestUpgradeAndRollbackOfACutOffNodeAreQuickRestarts(t *testing.T) {
	old := lastRelease(t)
	g := newSite(t, old.binary, "")
	g.Node("fra").Kill()
	g.Node("sin").Kill()
	alone, previous := g.Node("ams"), ""
	for _, binary := range []string{present, old.binary} {
		g.Await("the process has recorded that it is alive", func() bool { return aliveRecord(alone) != previous })
		g.stop(alone)
		previous = aliveRecord(alone)
		alone.Start(fleet.Options{Disk: true, Binary: binary})
		g.Await(binary+" serves its third of the limit", func() bool {
			s := alone.Status()
			return s.Ready && s.Budgets[0].Ceiling == 1000
		})
	}
}

// aliveRecord returns the content of the node's file "alive", or "" if it has none yet.
func aliveRecord(n *fleet.Node) string {
	text, _ := os.ReadFile(filepath.Join(n.DataDir, "alive"))
	return string(text)
}
