//go:build slow

package gossip

import (
	"fmt"
	"testing"
	"time"
)

// memberlist adds relayed rows to its own messages, and keeps one that never fits queued forever.
func TestRelayedRowsOfEverySizeFitTheSmallestMTU(t *testing.T) {
	inTunnels(t, func(_ *testing.T, c *cluster) {
		a := c.nodes[0]
		for size := 700; size <= MaxPacket; size++ {
			a.rows.queueRelay(fmt.Sprint(size), &frame{fingerprint: a.Fingerprint(), from: a.cfg.Name, packet: make([]byte, size)})
		}
		c.within(10*time.Minute, "the relay queue drains", func() bool { return a.rows.relay.q.NumQueued() == 0 })
	})
}
