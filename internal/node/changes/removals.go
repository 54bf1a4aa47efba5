package changes

import "time"

// Two services that share a program's name look like a rollout that never ends, and when the last replica of one
// restarts, like a rollout that has just ended. The difference is that a rollout starts new replicas. So a program
// removes limits at once only if one of its replicas is new, and otherwise waits for the missing replica to return.

const (
	// newFor is how long a replica counts as new after it has started, or has reloaded other limits.
	newFor = time.Minute
	// returnMax is how long the limits of a replica that nothing has replaced are kept. It is also the longest delay
	// with which Kubernetes restarts a container.
	returnMax = 5 * time.Minute
)

// removalTimer decides when a program may remove the limits that its replicas no longer declare. Times are on the
// lease clock.
type removalTimer struct {
	code      uint32 // the digest of this replica's limits
	codeSince int64
	// lastNeeded is when a replica last had other limits than this one, or when there was nothing to remove.
	lastNeeded int64
	// quietSince is since when replicas have differed although none of them was new.
	quietSince int64
}

// observe must be called regularly. finished means that the cluster has recorded exactly this replica's limits.
func (w *removalTimer) observe(now int64, code uint32, finished bool, peers replicas) {
	if w.code != code {
		*w = removalTimer{code: code, codeSince: now, lastNeeded: now}
	}
	if finished || peers.differ {
		w.lastNeeded = now
	}
	deploying := w.isNew(now) || peers.anyNew
	reachableAgree := len(peers.differing) == 0 && !peers.unsure
	if finished || deploying || reachableAgree {
		w.quietSince = now
	}
}

func (w *removalTimer) isNew(now int64) bool { return now-w.codeSince < int64(newFor) }

// mayRemove must be called only while all replicas have the same limits.
func (w *removalTimer) mayRemove(now int64, peers replicas) bool {
	return w.isNew(now) || peers.anyNew || now-w.lastNeeded >= int64(returnMax)
}

// isStuck reports whether the replicas have kept different limits for longer than a deploy would explain.
func (w *removalTimer) isStuck(now int64) bool { return now-w.quietSince >= int64(returnMax) }
