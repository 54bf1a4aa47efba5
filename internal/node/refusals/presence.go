package refusals

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/admin/overview"
)

// presences records when each peer was running. A node keeps its own past in memory, so this is how a
// chart knows that it lacks some, even of a node that has since restarted or left the roster.
type presences struct {
	mu    sync.Mutex
	peers map[string]presence
}

type presence struct{ first, last time.Time }

// note records the peers that run now, and drops those that no chart reaches back to.
func (p *presences) note(now time.Time, peers []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.peers == nil {
		p.peers = map[string]presence{}
	}
	for _, name := range peers {
		seen, known := p.peers[name]
		if !known {
			seen.first = now
		}
		p.peers[name] = presence{seen.first, now}
	}
	maps.DeleteFunc(p.peers, func(_ string, seen presence) bool {
		return now.Sub(seen.last) > time.Duration(overview.Steps)*overview.Step
	})
}

func (p *presences) list(now time.Time) (all []overview.Presence) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(p.peers)) {
		seen := p.peers[name]
		all = append(all, overview.Presence{Node: name, FirstAgo: now.Sub(seen.first), LastAgo: now.Sub(seen.last)})
	}
	return all
}
