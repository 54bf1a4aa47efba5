package quota

import (
	"maps"
	"slices"
	"sync"

	"github.com/subak-io/subak/enforce/gate"
)

// goneClasses counts the buckets of polling proxies for whose class another one stands in. It has its
// own lock, so that reading it never waits for a planning round.
type goneClasses struct {
	mu      sync.Mutex
	buckets map[string]int // by BUDGET/CLASS; guarded by mu
}

// count adds n to the count of the subscription's class, if that class has gone.
func (g *goneClasses) count(s *sub, n int) {
	if s.poll == nil || s.poll.class == s.pool.name {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.buckets == nil {
		g.buckets = map[string]int{}
	}
	name := s.pool.budget + "/" + s.poll.class
	g.buckets[name] += n
	if g.buckets[name] == 0 {
		delete(g.buckets, name)
	}
}

// GoneClasses returns, as BUDGET/CLASS, the classes that polling proxies name and for which
// [Service.ServePoll] assigns quotas of another class.
func (s *Service) GoneClasses() []string {
	g := &s.planner.goneClasses
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Sorted(maps.Keys(g.buckets))
}

// inWrongPool reports whether new limiters call for another pool for a subscription, as when its class
// has returned.
func (p *planner) inWrongPool(s *sub) bool {
	if s.poll != nil {
		return s.poll.class != s.pool.name && s.pool.name != gate.UnknownDefault.ClassFor(p.limits, s.pool.budget, s.poll.class)
	}
	if s.target == nil || s.target.Allow {
		return false
	}
	class := p.cfg.OnUnknown.ClassFor(p.limits, s.target.Budget, s.target.Class)
	if s.pool == nil {
		_, _, exists := p.limits.Limiter(s.target.Budget, class)
		return exists
	}
	return s.pool.name != class
}
