//go:build upgrade

package upgrade

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// twoReserves has a period, so that the releases which know the epoch's extension write one.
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
	seen  fleet.Admissions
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

func (f *modeFleet) filesMatch() {
	f.t.Helper()
	for _, n := range f.nodes {
		if s := n.Status(); len(s.FileDiffers) > 0 {
			f.t.Errorf("%s says that its unchanged file differs: %v", s.Node, s.FileDiffers)
		}
	}
}

// offer sends requests of a class to one node until the test ends, and counts those admitted.
func (f *modeFleet) offer(n *fleet.Node, class string, rate float64) *atomic.Int64 {
	admitted, client := &atomic.Int64{}, &http.Client{Timeout: patience}
	fleet.Pace(f.t, rate, 4, func(turn int) {
		// Distinct clients and paths keep the node from counting the requests as early retries.
		header := http.Header{"X-Forwarded-For": {fmt.Sprintf("10.0.%d.%d", turn/256%256, turn%256)}, "X-Forwarded-Uri": {fmt.Sprintf("/%s/%d", class, turn)}}
		if f.seen.Get(client, "http://"+n.Listener+"/check", header)/100 == 2 {
			admitted.Add(1)
		}
	})
	return admitted
}

func TestUpgradeGivesAFileWithoutAModeItsReserves(t *testing.T) {
	between(t, v020, v040, gainsReserves)
}

// The first class floods ams. The second sends 35/s to fra, whose own part of its reserve is 13/s.
func gainsReserves(t *testing.T, old release) {
	f := newModeFleet(t, old, "")
	ams, fra, sin := f.nodes[0], f.nodes[1], f.nodes[2]
	f.offer(ams, "first", 300)
	quiet := f.offer(fra, "second", 35)
	served := func(what string, least, most float64) {
		t.Helper()
		f.Await(what, func() bool {
			start, before := time.Now(), quiet.Load()
			both := f.seen.Rate(3 * time.Second)
			b := float64(quiet.Load()-before) / time.Since(start).Seconds()
			a := both - b
			t.Logf("%s: the classes get %.0f/s and %.0f/s", what, a, b)
			return a >= 58 && b >= least && b <= most
		})
	}
	served("before the upgrade", 12, 15)

	f.replace(present, ams)
	f.awaitModes("class-first", "pool-first", "pool-first")
	served("with one node upgraded", 12, 40)
	f.replace(present, fra)
	f.awaitModes("class-first", "class-first", "pool-first")
	served("with two nodes upgraded", 12, 40)
	f.replace(present, sin)
	f.awaitModes("class-first", "class-first", "class-first")
	served("after the upgrade", 34, 40)
	f.filesMatch()

	f.replace(old.binary, f.nodes...)
	f.awaitModes("pool-first", "pool-first", "pool-first")
	served("after the rollback", 12, 15)
	f.filesMatch()
	f.seen.CheckBound(t, 100, 3*100+3*8) // the default burst of a per-minute limit, and eight requests for each node
}

func TestUpgradeKeepsAnExplicitPoolFirst(t *testing.T) { between(t, v020, v040, keepsPoolFirst) }

func keepsPoolFirst(t *testing.T, old release) {
	f := newModeFleet(t, old, "mode: pool-first")
	ams, fra, sin := f.nodes[0], f.nodes[1], f.nodes[2]
	f.replace(present, ams, fra)
	f.awaitModes("pool-first", "pool-first", "pool-first")
	f.filesMatch()

	// Removing the mode from one file is a change of the cluster, which the release must decode.
	ams.Reload(fmt.Sprintf(twoReserves, ""))
	f.awaitModes("class-first", "class-first", "pool-first")
	f.replace(present, sin) // loads the epoch that the release stored
	f.awaitModes("class-first", "class-first", "class-first")
	const want = "mode class-first in the cluster, pool-first in the file"
	if got := sin.MustRun("status"); !strings.Contains(got, want) {
		t.Errorf("%q is missing in:\n%s", want, got)
	}

	f.replace(old.binary, f.nodes...)
	f.awaitModes("pool-first", "pool-first", "pool-first")
}

// The nodes' files have no mode, so the nodes know of pool-first only from the epoch.
func TestUpgradeKeepsTheModeOfAnEpoch(t *testing.T) {
	since(t, v050, func(t *testing.T, old release) {
		f := newModeFleet(t, old, "")
		ams := f.nodes[0]
		f.awaitModes("class-first", "class-first", "class-first")
		ams.MustRun("apply", "--wait", "-f", f.File(strings.ReplaceAll(fmt.Sprintf(twoReserves, "mode: pool-first"), "$LISTENER", ams.Listener)))
		for _, binary := range []string{present, old.binary} {
			f.replace(binary, f.nodes...)
			f.awaitModes("pool-first", "pool-first", "pool-first")
		}
	})
}
