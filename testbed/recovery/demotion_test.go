//go:build recovery

package recovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestADemotedNodeKeepsEveryCountThroughAStopAndAFailure(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*fleet.Node) error{
		"a crash":   func(n *fleet.Node) error { n.Kill(); return nil },
		"no packet": func(n *fleet.Node) error { return n.Process().Pause() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := threeCounters(t, proxyToBackend+"key_limits: [{name: hour, per: {header: X-Key}, limit: 10/h, window: sliding}]\n")
			a, b, c := f.members[0], f.members[1], f.members[2]
			admitted := make([]int, 20)
			sendAll := func(requests int, n *fleet.Node) {
				for key := range admitted {
					got, _ := f.send("/", fmt.Sprint(key), requests, n)
					admitted[key] += got
				}
			}
			must := func(err error) {
				if err != nil {
					t.Fatal(err)
				}
			}
			sendAll(4, a)
			must(c.Process().Pause())
			must(rig.Sleep(t.Context(), 3*time.Second))
			must(c.Process().Resume())
			f.Await("c is demoted", func() bool { k := c.Status().Keys; return k.Demoted && k.Live == 3 })
			sendAll(4, a)
			a.Stop(time.Minute)
			if !c.Status().Keys.Demoted {
				t.Fatal("the demotion has ended too early for this test")
			}
			must(fail(b))
			defer b.Kill()
			f.Await("c counts alone", func() bool { k := c.Status().Keys; return k.Live == 1 })
			sendAll(10, c)
			for key, got := range admitted {
				if got != 10 {
					t.Errorf("key %d got %d of 10", key, got)
				}
			}
		})
	}
}
