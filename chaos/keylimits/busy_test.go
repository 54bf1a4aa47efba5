package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

func TestRuleMeasureFirst_ANodeThatIsBusyAtItsStartDoesNotTakeItsPeersForFar(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := w.clients(30, count.Rule{Limit: 20, Period: 9 * second}) // a longer window would be closed at every node
	for _, c := range keys {
		c.spread(20, second)
	}
	w.Run(2 * second)
	late, near := w.Nodes[2], w.Delay
	late.Stop(false)
	w.Run(second)
	w.Delay = func(from, to *Node) time.Duration {
		if to == late { // this node is slow to read its first packets
			return 30 * time.Millisecond
		}
		return near(from, to)
	}
	late.Start()
	w.Run(second)
	for _, c := range keys {
		c.call(late)
	}
	w.Run(second)
	for _, c := range keys {
		c.want(t, 20, 1)
	}
}
