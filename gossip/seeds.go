package gossip

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A seed that has just restarted may have no record of any other node, and may be about to
// bootstrap a new cluster. To prevent that, every node contacts a seed every 1 to 2 s while that
// seed is not a live member.

// maxCalls bounds the concurrent contacts to missing seeds.
const maxCalls = 8

// seedTable holds the addresses that each seed had when it last resolved.
type seedTable struct {
	mu    sync.Mutex
	addrs map[string][]netip.AddrPort
	// skipped holds the seed addresses that need no extra contact: those with a contact in
	// progress, and those that responded but belong to no member, such as a load balancer's. For
	// the latter, the regular contacts of rejoinLoop are enough.
	skipped map[netip.AddrPort]bool
	calls   int
}

func (t *seedTable) resolved(seed string, addrs []netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.addrs == nil {
		t.addrs, t.skipped = map[string][]netip.AddrPort{}, map[netip.AddrPort]bool{}
	}
	t.addrs[seed] = addrs
	maps.DeleteFunc(t.skipped, func(a netip.AddrPort, _ bool) bool {
		for _, known := range t.addrs {
			if slices.Contains(known, a) {
				return false
			}
		}
		return true
	})
}

// missing returns the addresses of a seed at which no live node is known.
func (t *seedTable) missing(seed string, live map[string]bool) (addrs []netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.addrs[seed] {
		if live[a.String()] {
			delete(t.skipped, a)
		} else if !t.skipped[a] {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

func (t *seedTable) beginCall(a netip.AddrPort) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.calls == maxCalls {
		return false
	}
	t.calls, t.skipped[a] = t.calls+1, true
	return true
}

func (t *seedTable) endCall(a netip.AddrPort, answered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.calls--; !answered {
		delete(t.skipped, a)
	}
}

// SeedAddrs returns, for each seed, the addresses to which it last resolved, including this node's
// own. It omits addresses of the other IP version.
func (g *Gossip) SeedAddrs() (all [][]string) {
	self, _ := netip.ParseAddrPort(g.Addr())
	g.joiner.seeds.mu.Lock()
	defer g.joiner.seeds.mu.Unlock()
	for _, seed := range g.cfg.Seeds {
		var addrs []string
		for _, a := range g.joiner.seeds.addrs[seed] {
			if a.Addr().Is4() == self.Addr().Is4() {
				addrs = append(addrs, a.String())
			}
		}
		all = append(all, addrs)
	}
	return all
}

func (k *joiner) callLoop() {
	for k.pause(k.jitter(eagerEvery)) && !k.leaving.Load() {
		live := map[string]bool{*k.self.Load(): true}
		for _, m := range k.peers.list(k.distance) {
			if m.State == Alive && (m.Refused == "" || time.Since(m.RefusedAt) < refusedFor) {
				live[m.Addr] = true
			}
		}
		for _, seed := range k.cfg.Seeds {
			if len(k.seeds.missing(seed, live)) > 0 {
				k.callMissing(seed, live)
			}
		}
	}
}

func (k *joiner) callMissing(seed string, live map[string]bool) {
	if _, err := k.resolveSeed(seed); err != nil { // resolve again, since the seed's address may have changed
		return
	}
	for _, a := range k.seeds.missing(seed, live) {
		if k.seeds.beginCall(a) {
			k.wg.Go(func() {
				_, err := k.ml.Load().Join([]string{a.String()}) // rejoinLoop reports failures
				k.seeds.endCall(a, err == nil)
			})
		}
	}
}
