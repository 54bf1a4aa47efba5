//go:build upgrade

package upgrade

import (
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestUpgradeAndRollbackInTurnReportNoLoss(t *testing.T) {
	const verdictTime = 16 * time.Second // longer than nodes take to decide the fate of an absent node
	old := lastRelease(t)
	g := newGateway(t, listed)
	nodes := g.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first}, "ams", "fra", "sin")
	g.awaitServing()
	g.setOverrides()
	for _, binary := range []string{present, old.binary} {
		for _, n := range nodes {
			g.spend()
			n.Stop(patience)
			n.Start(fleet.Options{Disk: true, Binary: binary})
			g.awaitServing()
		}
	}
	// The release lists the record of a crash too.
	for start := time.Now(); time.Since(start) < verdictTime; time.Sleep(time.Second) {
		for _, n := range nodes {
			if list := losses(t, n); len(list) > 0 {
				t.Fatalf("%s lists the losses %q", n.Name, list)
			}
		}
	}
	g.checkState()
}
