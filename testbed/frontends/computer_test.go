//go:build linux && frontends

package frontends

import (
	"runtime"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
)

// ratePerCore is how many requests/s a slow core can send, decide and serve beside the idle clusters.
const ratePerCore = 320

// computer is the real machine, which all clusters share. It makes a run wait while the others leave
// too little CPU for it, so that many quiet runs overlap, but only a few floods.
type computer struct {
	freed *sync.Cond // its lock guards rate
	rate  int        // requests/s of the runs in progress
}

// newComputer also raises the priority of the test and its processes above other work, if it may.
func newComputer(t *testing.T) *computer {
	t.Cleanup(rig.RaisePriority())
	return &computer{freed: sync.NewCond(&sync.Mutex{})}
}

func (c *computer) reserve(rate int) (release func()) {
	c.freed.L.Lock()
	defer c.freed.L.Unlock()
	for c.rate > 0 && c.rate+rate > ratePerCore*runtime.GOMAXPROCS(0) {
		c.freed.Wait()
	}
	c.rate += rate
	return func() {
		c.freed.L.Lock()
		defer c.freed.L.Unlock()
		c.rate -= rate
		c.freed.Broadcast()
	}
}
