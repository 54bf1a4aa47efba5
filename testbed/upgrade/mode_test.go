//go:build upgrade

package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// twoReserves takes the mode.
const twoReserves = listed + `
gossip: {tick: 100ms, term: 1s}
budgets:
  - name: origin
    limit: 6000/min
    %s
    classes: [{name: first, reserve: 60%%}, {name: second, reserve: 40%%}]
listeners:
  - name: web
    listen: "$LISTENER"
    budget: origin
    trusted_hops: 1
    check: {enabled: true, path: /check}
    rules: [{match: {path: "/first/*"}, class: first}]
    default: {class: second}
`

// modeFleet is a cluster of three nodes that a release has founded.
type modeFleet struct {
	*fleet.Fleet
	t     *testing.T
	nodes []*fleet.Node
}

func newModeFleet(t *testing.T, old release, mode string) *modeFleet {
	f := &modeFleet{Fleet: fleet.New(t, fmt.Sprintf(twoReserves, mode)), t: t}
	f.nodes = []*fleet.Node{f.Node("ams"), f.Node("fra"), f.Node("sin")}
	for _, n := range f.nodes {
		n.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first})
	}
	f.AwaitShared(f.nodes...)
	return f
}

func (f *modeFleet) replace(binary string, nodes ...*fleet.Node) {
	for _, n := range nodes {
		n.Stop(patience)
		n.Start(fleet.Options{Disk: true, Binary: binary})
		f.AwaitShared(f.nodes...)
	}
}

// awaitModes waits until all nodes have activated one epoch, and use these modes.
func (f *modeFleet) awaitModes(want ...string) {
	f.t.Helper()
	f.Await(fmt.Sprint("the modes ", want), func() bool {
		var got []string
		epoch := f.nodes[0].Status().Epoch
		for _, n := range f.nodes {
			if s := n.Status(); s.Epoch == epoch && epoch.Active {
				got = append(got, s.Budgets[0].Mode)
			}
		}
		return slices.Equal(got, want)
	})
}

// The nodes' files have no mode, so the nodes know of pool-first only from the epoch.
func TestUpgradeKeepsTheModeOfAnEpoch(t *testing.T) {
	old := lastRelease(t)
	f := newModeFleet(t, old, "")
	ams := f.nodes[0]
	f.awaitModes("class-first", "class-first", "class-first")
	ams.MustRun("apply", "--wait", "-f", f.File(strings.ReplaceAll(fmt.Sprintf(twoReserves, "mode: pool-first"), "$LISTENER", ams.Listener)))
	for _, binary := range []string{present, old.binary} {
		f.replace(binary, f.nodes...)
		f.awaitModes("pool-first", "pool-first", "pool-first")
	}
}
