package limit

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/internal/queue"
)

// Errors of a handle that refuses everything.
var (
	// ErrUnknown means that the current configuration has no such class.
	ErrUnknown = errors.New("limit: no such budget or class")
	// ErrClosed means that the node has shut down.
	ErrClosed = errors.New("limit: the node is closed")
)

// Config configures a [Set].
type Config struct {
	// Limits looks up the current limiters. Required.
	Limits enforce.Limits
	// Now reads the clock in which the limiters' schedules are given, in
	// nanoseconds. Required.
	Now func() int64
	// Tenant hashes a tenant's name to a key other than 0 or 1. A node passes the same function to
	// all its frontends, so that a tenant has one bucket. nil means a hash with a random seed.
	Tenant func(name string) uint64
	// Waiters is the maximum number of callers that may wait in one queue; see [Class.Wait]. 0
	// means DefaultWaiters. Each waiting caller occupies its goroutine and about a kilobyte.
	Waiters int
}

// DefaultWaiters is the default of Config.Waiters.
const DefaultWaiters = 10_000

// Set hands out the handles of one node.
type Set struct {
	cfg         Config
	queue       queue.Queue // of the calls in decideOrWait
	explicit    queue.Queue // of the calls in await
	predictions queue.Queue // see tokenwait.Prediction
	seed        maphash.Seed

	mu      sync.Mutex
	limits  enforce.Limits       // guarded by mu; nil when closed
	classes map[[2]string]*Class // guarded by mu
}

// NewSet returns a set of handles for the limiters in cfg.Limits.
func NewSet(cfg Config) *Set {
	seed := maphash.MakeSeed()
	if cfg.Tenant == nil {
		cfg.Tenant = func(name string) uint64 { return max(maphash.String(seed, name), 2) }
	}
	cfg.Waiters = cmp.Or(cfg.Waiters, DefaultWaiters)
	return &Set{cfg: cfg, seed: seed, explicit: queue.Queue{Unbounded: true}, limits: cfg.Limits, classes: map[[2]string]*Class{}}
}

// Class returns a class's handle, always the same one. It returns [ErrUnknown] if there is
// no such class, so that a misspelled name cannot disable a limit.
func (s *Set) Class(budget, class string) (*Class, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := [2]string{budget, class}
	b := s.find(key)
	if b.err != nil {
		return nil, fmt.Errorf("%w: %s/%s", b.err, budget, class)
	}
	c := s.classes[key]
	if c == nil {
		c = &Class{now: s.cfg.Now, set: s, budget: budget, name: class}
		c.front = tokenwait.NewFront(c.decideRequest, c.waitToSend)
		c.target.Store(b)
		s.classes[key] = c
	}
	return c, nil
}

// Renew points every handle at the given limiters. The handle of a removed class refuses everything
// until a class with that name exists again. Call it right after [enforce.Limiter.Succeed], because
// retired limiters refuse everything.
func (s *Set) Renew(limits enforce.Limits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.limits == nil {
		return
	}
	s.limits = limits
	s.rebind()
}

// Close makes every handle refuse permanently, since another process may take over the
// node's share. Waiting callers get [ErrClosed].
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits = nil
	s.rebind()
}

// rebind points every handle at its current limiter. s.mu must be held.
func (s *Set) rebind() {
	for key, c := range s.classes {
		b := s.find(key)
		if *c.target.Load() != *b {
			c.target.Store(b)
		}
	}
}

// find looks up a class among the current limiters. s.mu must be held.
func (s *Set) find(key [2]string) *target {
	if s.limits == nil {
		return &target{limiter: refuseAll(), err: ErrClosed}
	}
	if l, k, ok := s.limits.Limiter(key[0], key[1]); ok && l != nil {
		return &target{limiter: l, class: k, typical: l.LargestCost()}
	}
	return &target{limiter: refuseAll(), err: ErrUnknown}
}

// target is a handle's current limiter and class. It is immutable.
type target struct {
	limiter *enforce.Limiter
	class   int
	typical int64 // the limiter's LargestCost, which every bucket can hold
	err     error // why the class is unavailable; limiter then refuses everything
}

// refuseAll returns a limiter without a schedule, which refuses every request.
func refuseAll() *enforce.Limiter {
	return enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Clients: -1}, 0)
}
