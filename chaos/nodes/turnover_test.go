//go:build slow

package nodes

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

//nolint:gochecknoglobals // flags
var (
	turnoverEvery = flag.Duration("turnover", 12*time.Second, "the time between two losses of a machine")
	turnoverFor   = flag.Duration("turnover-for", time.Minute, "how long machines are lost")
	turnoverNodes = flag.Int("turnover-nodes", 5, "the size of the cluster that loses machines")
)

// Machines without disks vanish one by one, and each is replaced at once under a new name and address.
// With an odd seed the oldest machine vanishes, and otherwise a random one.
func TestAClusterOutlivesItsMachines(t *testing.T) {
	size, losses := *turnoverNodes, int(*turnoverFor / *turnoverEvery)
	for seed := *from; seed < *from+max(*seeds, 1); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			plan, root := &Plan{Seed: seed, Setup: history.Setup{Nodes: size + losses}, SeedsByName: true}, memoryDir(t)
			synctest.Test(t, func(t *testing.T) {
				f, rng := &fleet{virtual: newVirtual(t, plan, root, nodeLog())}, rand.New(rand.NewPCG(seed, 88))
				defer f.close()
				f.name = func(machine int) string {
					if machine < size {
						return history.Name(machine)
					}
					return fmt.Sprintf("%c%d", 'a'+(seed+uint64(machine))*7%26, machine)
				}
				var running []int
				for machine := range size {
					f.Start(machine, fleetFile("auto", true))
					running = append(running, machine)
				}
				f.flood(t, 20*time.Second+time.Duration(rng.IntN(10))*fleetStep, running...)
				var percents []int
				for machine := size; machine < size+losses; machine++ {
					victim := 0
					if seed%2 == 0 {
						victim = rng.IntN(size)
					}
					f.processes[running[victim]].discard()
					f.Start(machine, fleetFile("auto", false))
					running = append(slices.Delete(running, victim, victim+1), machine)
					for left := *turnoverEvery; left > 0; left -= time.Second {
						percents = append(percents, f.flood(t, min(left, time.Second), running...))
					}
				}
				f.flood(t, max(25*time.Second-*turnoverEvery, fleetStep), running...)
				last := f.flood(t, 5*time.Second, running...)
				t.Logf("the worst second has %d %% of the limit, and the end %d %%", slices.Min(percents), last)
				if slices.Min(percents) == 0 || last < 99 {
					t.Errorf("percent of the limit in each second: %v", percents)
				}
			})
		})
	}
}
