package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// earlyMost bounds the asks that are put off. Further ones are counted at once.
const earlyMost = 1 << 12

// earlyAsk is from a node that is not live here, mostly one that has just woken from a pause. It would
// be counted but get no answer, and the key would pay again. So it waits for that node's next hello.
type earlyAsk struct {
	parked
	life int
}

// putOff reports whether an ask has to wait, and keeps it if so.
func (c *Core) putOff(from *peer, a *wire.Ask) bool {
	if from.live || len(c.early) >= earlyMost {
		return false
	}
	c.early = append(c.early, earlyAsk{parked{from: from, arrived: c.cluster.now, Ask: *a}, from.lives})
	return true
}

// takeEarly takes the asks whose senders are live, or have had the time.
func (c *Core) takeEarly() {
	cl := c.cluster
	c.early = slices.DeleteFunc(c.early, func(e earlyAsk) bool {
		switch {
		case e.life != e.from.lives: // a later life would take the answer for one of its own
		case e.from.live || cl.now-e.arrived > cl.beat()*deadBeats:
			c.home.asked(e.from, &e.Ask)
		default:
			return false
		}
		return true
	})
}
