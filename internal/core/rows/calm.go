package rows

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// calmEvery is the number of ticks between the rows of a calm node. A peer stays live, and a loan
// valid, while the peer acknowledges a row of the last 15 ticks. The two nodes' intervals take six of
// those, which leaves time to notice a loss and to send at every tick again.
const calmEvery = 3

// ObserveCalm decides, at each tick, whether the node is calm. clusterIsCalm means that no request
// depends on the loans. The rows must also arrive reliably, because those of a calm node are not
// relayed.
func (x *Exchange) ObserveCalm(now int64, clusterIsCalm bool) {
	x.calm = false
	// In a large cluster, a node with loans already sends most peers only every restEvery-th row.
	if !clusterIsCalm || x.fieldsChanged || x.node.Ledger.Quiet() || len(x.node.Epoch.Roster) >= copiesFrom || !x.maySkipTicks(now) {
		return
	}
	if x.somePeerIsLate(now) {
		x.lateAt = now
	}
	x.calm = now-x.lateAt >= x.node.Live.Nanoseconds()
}

// Calm returns the decision of the last ObserveCalm.
func (x *Exchange) Calm() bool { return x.calm }

// somePeerIsLate reports whether rows are missing between this node and a peer, in either
// direction, so that only a third of the liveness window is left.
func (x *Exchange) somePeerIsLate(now int64) bool {
	led := x.node.Ledger
	return slices.ContainsFunc(x.node.Epoch.Roster, func(m ledger.Member) bool {
		row := led.PeerRow(m.ID)
		if m.ID == x.node.ID || row == nil {
			return false
		}
		sent, ok := led.EchoOf(row)
		return !ok || now-sent > x.node.Live.Nanoseconds()*2/3
	})
}
