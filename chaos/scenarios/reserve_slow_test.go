//go:build slow

package scenarios

import (
	"fmt"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A node of an earlier release allocates by pool-first, and never records that in an epoch.
// Class-first gives the classes 65/s and 35/s, and pool-first 92/s and 8/s. The 27/s on which the
// nodes disagree may stay unused, and upgraded nodes may give the second class tokens of its reserve.
// The world checks the sum of the shares after every event.
func TestNodesThatDisagreeOnTheModeLeaveOnlyTheDisputedRateUnused(t *testing.T) {
	t.Parallel()
	for _, old := range sample([][]string{{"n0"}, {"n1"}, {"n0", "n1"}, {"n2", "n3", "n4"}, {"n0", "n2", "n3", "n4"}, {"n1", "n2", "n3", "n4"}, {"n0", "n2"}, {"n1", "n2"}}) {
		t.Run(fmt.Sprint(old), func(t *testing.T) {
			t.Parallel()
			w := reserveWorld(t, reserveSettings{})
			w.baseline = true // the engine would report that the nodes compute different targets
			w.alter = func(c *core.Config) {
				if slices.Contains(old, c.Self) {
					c.File = epoch.File{Sizes: explicitPoolFirst.document(t).Sizes}
					c.SizesByRate = true // its buckets follow its rate, as in an earlier release
				}
			}
			w.start()
			if first, second := w.floodBesideReserve(); first < 59.5 || second < 7.8 || first+second < 72.5 {
				t.Errorf("the classes got %.1f/s and %.1f/s, want at least 60/s and 8/s, and 73/s together", first, second)
			}
			w.alter = nil
			for _, h := range w.hosts {
				if slices.Contains(old, h.Name) {
					h.Kill()
					h.Start(false)
				}
			}
			w.settlesInMode(allocator.ClassFirst)
			if first, second := w.floodBesideReserve(); first < 64.5 || second < 34.8 {
				t.Errorf("after the upgrade the classes got %.1f/s and %.1f/s, want 65/s and 35/s", first, second)
			}
		})
	}
}
