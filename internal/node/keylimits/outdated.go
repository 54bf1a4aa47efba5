package keylimits

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
)

// resumeAfter is how long requests are still refused after the counter has resumed. In that time it meets its peers
// again, and receives the counts of the one that was outdated.
const resumeAfter = int64(3 * time.Second)

// Isolate stops counting while the outdated peers that this node refuses are at least half of the members. They take this
// node for failed, and grant the keys' whole amounts without it, so anything that it admitted would exceed those. The counter
// also ignores its other peers, which would otherwise send it the requests for its slots.
//
// Only the node's event loop may call Isolate, and it must do so in every turn.
func (k *Keys) Isolate(on bool) {
	now := k.deps.Now()
	k.isolated.Store(on)
	if on {
		k.pausedUntil = now + resumeAfter
	}
	paused := k.pausedUntil != 0 && now < k.pausedUntil
	if k.paused.Swap(paused) == paused {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.publishLocked()
	if r := k.running.Load(); r != nil && paused { // a waiting request would be admitted at its timeout
		r.counter.With((*replication.Core).AbandonAll)
	}
}
