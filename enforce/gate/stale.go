package gate

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
)

// While a node hangs, checks collect in its sockets. Their proxies give up, and have other nodes decide the
// same requests. If the node charged those checks when it resumes, each request would count twice.

const (
	// stallMin is a time without checks in which a proxy may have given up on one.
	stallMin = time.Second
	// backlogTime is how long a node takes at most to read the checks that have collected.
	backlogTime = 2 * time.Second
)

// stallWatch tells when checks may be stale, because finding that out takes a system call. It cannot
// tell a stall from a time without traffic, when that call does no harm.
type stallWatch struct {
	lastCheck, resumed atomic.Int64 // on the clock of Deps.Now
}

// followsStall records a check, and reports whether it may have waited through a stall.
func (s *stallWatch) followsStall(now int64) bool {
	gap := time.Duration(now - s.lastCheck.Load())
	if gap > stallMin {
		s.resumed.Store(now) // first, so that every concurrent check sees either the gap or this
	}
	if gap > stallMin/10 { // rarely, so that the cores can share the cache line
		s.lastCheck.Store(now)
	}
	return time.Duration(now-s.resumed.Load()) < backlogTime
}

// isStale reports whether the proxy has given up on a check before the node has begun it.
func (g *Gate) isStale(r *http.Request, c *call) bool {
	return c.deadline.stated && g.counters.stalls.followsStall(g.deps.Now()) && httpserver.Abandoned(r.Context())
}
