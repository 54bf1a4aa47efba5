package proxy

import (
	"log/slog"
	"slices"
	"sync/atomic"
)

// Group is the backends of one rule. Their health is tracked separately from that of the same URL
// in another group, because a provider may refuse one model and serve another.
type Group struct {
	Name     string // identifies the group across reloads
	Backends []Backend
}

// renewGroups gives next a proxy for each of its groups.
func (p *Proxy) renewGroups(next *Proxy, log *slog.Logger) {
	for _, group := range next.cfg.Groups {
		cfg := next.cfg
		cfg.Backends, cfg.Groups, cfg.Steering = group.Backends, nil, nil
		before := &pool{Deps: p.pool.Deps, turn: new(atomic.Uint64), groups: new(slotGroups), hosts: p.pool.hosts}
		if i := slices.IndexFunc(p.cfg.Groups, func(old Group) bool { return old.Name == group.Name }); i >= 0 {
			before = p.groups[i].pool
		}
		next.groups = append(next.groups, &Proxy{cfg: cfg, pool: before.renew(&cfg, log), sharedState: p.sharedState})
	}
}

// Group returns the proxy for one of Config.Groups. Use it for Order, CheckSlots and Prepare only.
func (p *Proxy) Group(i int) *Proxy { return p.groups[i] }

// pools yields the pool of the listener, and those of its groups.
func (p *Proxy) pools(yield func(*pool) bool) {
	for i, more := 0, yield(p.pool); more && i < len(p.groups); i++ {
		more = yield(p.groups[i].pool)
	}
}
