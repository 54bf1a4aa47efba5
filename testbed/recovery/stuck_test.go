//go:build recovery

package recovery

import (
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestAListedClusterServesAgainAfterAllItsNodesCrash(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, `
nodes: [{name: a}, {name: b}, {name: c}]
budgets: [{name: origin, limit: 30/s}]`+fleet.Door)
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitShared(nodes...)
	load := f.Offer(fleet.Traffic{Rate: 60})
	load.AwaitRate(27)
	for _, n := range nodes {
		n.Kill()
	}
	f.Start(fleet.Options{Disk: true}, "a", "b", "c")
	t.Logf("service is back after %v", load.AwaitRate(27))
	load.CheckBound(30, 30+3)
}
